#include "CStemmer.h"

#include <libstemmer.h>
#include <stddef.h>

const char *WStemmer_language(int32_t number) {
    const char **names = sb_stemmer_list();
    while (number-- > 0 && *names != NULL) names++;
    return *names;
}

int32_t WStemmer_common_prefix(const char *language, const uint8_t *word, int32_t length) {
    // A stemmer is not thread-safe, and creating one takes only a few small allocations.
    struct sb_stemmer *stemmer = sb_stemmer_new(language, "UTF_8");
    if (stemmer == NULL) return length;
    int32_t common = length;
    const sb_symbol *stem = sb_stemmer_stem(stemmer, word, length);
    if (stem != NULL) {
        int32_t stem_length = sb_stemmer_length(stemmer);
        common = 0;
        while (common < length && common < stem_length && stem[common] == word[common]) common++;
    }
    sb_stemmer_delete(stemmer);
    return common;
}
