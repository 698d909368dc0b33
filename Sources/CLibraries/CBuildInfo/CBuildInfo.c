#include "CBuildInfo.h"

#define MARKER "warbler-build-commit="

// Deploy/build finds the marker in the linked program and overwrites the text that follows it, so
// a new commit needs no compilation. `volatile` stops the compiler from inlining the initial value.
static volatile char stamp[96] = MARKER "unknown";

const char *warbler_build_commit(void) { return (const char *)stamp + sizeof MARKER - 1; }
