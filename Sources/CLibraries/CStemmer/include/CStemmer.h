// Stemming with the Snowball algorithms of the system's libstemmer.
#ifndef WARBLER_CSTEMMER_H
#define WARBLER_CSTEMMER_H
#include <stdint.h>

/// Returns the name of the language with the given number, from 0, or NULL after the last one.
const char *WStemmer_language(int32_t number);

/// Returns the number of leading bytes that a UTF-8 word has in common with its stem, or `length`
/// if the language is unknown. Several threads may call this function at once.
int32_t WStemmer_common_prefix(const char *language, const uint8_t *word, int32_t length);

#endif
