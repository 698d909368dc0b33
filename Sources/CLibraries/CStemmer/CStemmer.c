#include "CStemmer.h"

#include <libstemmer.h>
#include <string.h>

const char *WStemmer_language(int32_t number) {
    const char **names = sb_stemmer_list();
    while (number-- > 0 && *names != NULL) names++;
    return *names;
}

int32_t WStemmer_stem(const char *language, uint8_t *word, int32_t length, int32_t capacity) {
    // A stemmer is not thread-safe, and creating one takes only a few small allocations.
    struct sb_stemmer *stemmer = sb_stemmer_new(language, "UTF_8");
    if (stemmer == NULL) return length;
    const sb_symbol *stem = sb_stemmer_stem(stemmer, word, length);
    if (stem != NULL && sb_stemmer_length(stemmer) <= capacity) {
        length = sb_stemmer_length(stemmer);
        memcpy(word, stem, (size_t)length);
    }
    sb_stemmer_delete(stemmer);
    return length;
}
