// Regular expressions of the system's RE2 library, which match in linear time.
#ifndef WARBLER_CRE2_H
#define WARBLER_CRE2_H
#include <stdbool.h>
#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct WRE2 WRE2;

/// Compiles a UTF-8 pattern. Returns NULL if the pattern is invalid or needs too much memory.
WRE2 *WRE2_compile(const char *pattern, size_t length);

/// Returns whether the pattern matches at the start of a UTF-8 text. Several threads may call this
/// function at once.
bool WRE2_matches_start(const WRE2 *expression, const char *text, size_t length);

void WRE2_free(WRE2 *expression);

#ifdef __cplusplus
}
#endif
#endif
