#define _GNU_SOURCE
#include "CICU.h"

#include <string.h>
#include <unicode/uchar.h>
#include <unicode/unorm2.h>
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

bool WICU_is_alphanumeric(uint32_t scalar) {
    return U_GET_GC_MASK((UChar32)scalar) & (U_GC_L_MASK | U_GC_M_MASK | U_GC_N_MASK);
}

bool WICU_is_symbol(uint32_t scalar) { return u_charType((UChar32)scalar) == U_OTHER_SYMBOL; }

uint32_t WICU_version(void) {
    UVersionInfo version;
    u_getVersion(version);
    return (uint32_t)version[0] << 24 | version[1] << 16 | version[2] << 8 | version[3];
}

ptrdiff_t WICU_find(const uint8_t *bytes, size_t count, const uint8_t *part, size_t partCount) {
    const uint8_t *found = count == 0 ? NULL : memmem(bytes, count, part, partCount);
    return found == NULL ? -1 : found - bytes;
}
