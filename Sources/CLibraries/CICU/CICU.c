#define _GNU_SOURCE
#include "CICU.h"

#include <string.h>
#include <unicode/ubrk.h>
#include <unicode/unorm2.h>
#include <unicode/uset.h>
#include <unicode/ustring.h>
#include <unicode/utf16.h>
#include <unicode/utrans.h>
#include <unicode/uversion.h>

// ICU sorts combining marks in quadratic time, so longer runs are normalized in pieces. UAX #15
// sets the same limit for its Stream-Safe Text Format, which no real text exceeds.
enum { MARKS_MAX = 30 };

static int32_t piece_end(
    const UNormalizer2 *normalizer, const UChar *text, int32_t position, int32_t count) {
    for (int marks = 0; position < count;) {
        int32_t next = position;
        UChar32 scalar;
        U16_NEXT(text, next, count, scalar);
        marks = unorm2_hasBoundaryBefore(normalizer, scalar) ? 0 : marks + 1;
        if (marks > MARKS_MAX) break;
        position = next;
    }
    return position;
}

int32_t WICU_normalize(
    bool foldCase, const uint16_t *text, int32_t count, uint16_t *result, int32_t capacity) {
    UErrorCode status = U_ZERO_ERROR;
    const UNormalizer2 *normalizer =
        foldCase ? unorm2_getNFKCCasefoldInstance(&status) : unorm2_getNFKCInstance(&status);
    if (U_FAILURE(status)) return -1;
    int32_t length = 0;
    for (int32_t start = 0, end; start < count; start = end) {
        end = piece_end(normalizer, text, start, count);
        int32_t room = length < capacity ? capacity - length : 0;
        status = U_ZERO_ERROR;
        UChar *rest = room > 0 ? result + length : NULL;
        length += unorm2_normalize(normalizer, text + start, end - start, rest, room, &status);
        if (U_FAILURE(status) && status != U_BUFFER_OVERFLOW_ERROR) return -1;
    }
    return length;
}

void *WICU_open_transliterator(const char *name) {
    UChar id[64];
    UErrorCode status = U_ZERO_ERROR;
    u_strFromUTF8(id, 64, NULL, name, -1, &status);
    return utrans_openU(id, -1, UTRANS_FORWARD, NULL, 0, NULL, &status);
}

void WICU_close_transliterator(void *transliterator) { utrans_close(transliterator); }

int32_t WICU_transliterate(void *transliterator, uint16_t *text, int32_t count, int32_t capacity) {
    UErrorCode status = U_ZERO_ERROR;
    int32_t limit = count;
    utrans_transUChars(transliterator, text, &count, capacity, 0, &limit, &status);
    return U_FAILURE(status) ? -1 : count;
}

int32_t WICU_set_members(const char *pattern, uint32_t *members, int32_t capacity) {
    UChar units[256];
    int32_t length = 0, count = 0;
    UErrorCode status = U_ZERO_ERROR;
    u_strFromUTF8(units, 256, &length, pattern, -1, &status);
    if (U_FAILURE(status)) return -1;
    USet *set = uset_openPattern(units, length, &status);
    if (U_FAILURE(status)) return -1;
    UChar32 next, last;
    for (int32_t range = 0; uset_getItem(set, range, &next, &last, NULL, 0, &status) == 0; range++) {
        for (; next <= last; next++, count++) {
            if (count < capacity) members[count] = (uint32_t)next;
        }
    }
    uset_close(set);
    return count;
}

int32_t WICU_word_ends(const uint16_t *text, int32_t count, int32_t *ends) {
    UErrorCode status = U_ZERO_ERROR;
    UBreakIterator *words = ubrk_open(UBRK_WORD, "", text, count, &status);
    if (U_FAILURE(status)) return -1;
    int32_t found = 0;
    for (int32_t end; found < count && (end = ubrk_next(words)) != UBRK_DONE;) ends[found++] = end;
    ubrk_close(words);
    return found;
}

uint32_t WICU_version(void) {
    UVersionInfo version;
    u_getVersion(version);
    return (uint32_t)version[0] << 24 | version[1] << 16 | version[2] << 8 | version[3];
}

ptrdiff_t WICU_find(const uint8_t *bytes, size_t count, const uint8_t *part, size_t partCount) {
    const uint8_t *found = count == 0 ? NULL : memmem(bytes, count, part, partCount);
    return found == NULL ? -1 : found - bytes;
}
