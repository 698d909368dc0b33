#include "CRE2.h"

#include <re2/re2.h>

struct WRE2 {
    RE2 compiled;
};

WRE2 *WRE2_compile(const char *pattern, size_t length) {
    RE2::Options options;
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(1 << 20);
    auto *expression = new WRE2{RE2(re2::StringPiece(pattern, length), options)};
    if (expression->compiled.ok()) return expression;
    delete expression;
    return nullptr;
}

bool WRE2_matches_start(const WRE2 *expression, const char *text, size_t length) {
    return expression->compiled.Match(re2::StringPiece(text, length), 0, length, RE2::ANCHOR_START, nullptr, 0);
}

void WRE2_free(WRE2 *expression) { delete expression; }
