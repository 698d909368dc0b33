// Unicode normalization and transliteration with the system's ICU. Lengths count UTF-16 code units.
//
// Foundation contains a second copy of ICU. The two do not clash, because Foundation's functions
// have the prefix `swift_` and the system's have a version suffix.
#ifndef WARBLER_CICU_H
#define WARBLER_CICU_H
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Applies NFKC, or NFKC_Casefold if `foldCase` is set, in linear time. Returns the length of the
/// result, which is written only if it fits into `capacity`, or -1 if ICU fails.
int32_t WICU_normalize(
    bool foldCase, const uint16_t *text, int32_t count, uint16_t *result, int32_t capacity);

/// Returns the transliterator with the given ID, or NULL if ICU does not have it.
void *WICU_open_transliterator(const char *name);
void WICU_close_transliterator(void *transliterator);

/// Transliterates `text` in place. Returns the new length, or -1 if it exceeds `capacity`.
int32_t WICU_transliterate(void *transliterator, uint16_t *text, int32_t count, int32_t capacity);

/// Writes up to `capacity` code points of a UnicodeSet pattern, in ascending order. Returns the size
/// of the set, or -1 if the pattern is invalid.
int32_t WICU_set_members(const char *pattern, uint32_t *members, int32_t capacity);

/// Writes the offset after each word and each separator (UAX #29, with dictionaries) to `ends`,
/// which must have room for `count` offsets. Returns their number, or -1 if ICU fails.
int32_t WICU_word_ends(const uint16_t *text, int32_t count, int32_t *ends);

/// Returns the version of the loaded library, with one byte for each of its four parts.
uint32_t WICU_version(void);

/// Returns the offset of the first occurrence of `part` in `bytes`, or -1. It takes linear time.
ptrdiff_t WICU_find(const uint8_t *bytes, size_t count, const uint8_t *part, size_t partCount);

/// Converts text from the named encoding to UTF-16, and replaces invalid bytes. Returns the length
/// of the result, or -1 if ICU does not have the encoding or the result exceeds `capacity`.
int32_t WICU_decode(
    const char *encoding, const uint8_t *bytes, int32_t count, uint16_t *result, int32_t capacity);

/// Converts an internationalized domain name from UTF-8 to its ASCII form (UTS #46). Returns the
/// number of bytes, or -1 if the name is invalid or the result exceeds `capacity`.
int32_t WICU_domain_to_ascii(const uint8_t *name, int32_t count, uint8_t *result, int32_t capacity);
#endif
