// Stemming with the Snowball algorithms of the system's libstemmer.
#ifndef WARBLER_CSTEMMER_H
#define WARBLER_CSTEMMER_H
#include <stdint.h>

/// Returns the name of the language with the given number, from 0, or NULL after the last one.
const char *WStemmer_language(int32_t number);

/// Replaces a UTF-8 word with its stem, and returns the new length. The word stays unchanged if the
/// language is unknown or the stem exceeds `capacity`. Several threads may call this function at once.
int32_t WStemmer_stem(const char *language, uint8_t *word, int32_t length, int32_t capacity);

#endif
