#include <unicode/ucnv.h>
#include <unicode/uidna.h>

#include "CICU.h"

int32_t WICU_decode(
    const char *encoding, const uint8_t *bytes, int32_t count, uint16_t *result, int32_t capacity) {
    UErrorCode status = U_ZERO_ERROR;
    UConverter *converter = ucnv_open(encoding, &status);
    if (U_FAILURE(status)) return -1;
    int32_t length = ucnv_toUChars(converter, result, capacity, (const char *)bytes, count, &status);
    ucnv_close(converter);
    return U_FAILURE(status) ? -1 : length;
}

int32_t WICU_domain_to_ascii(
    const uint8_t *name, int32_t count, uint8_t *result, int32_t capacity) {
    UErrorCode status = U_ZERO_ERROR;
    UIDNA *idna = uidna_openUTS46(UIDNA_NONTRANSITIONAL_TO_ASCII, &status);
    if (U_FAILURE(status)) return -1;
    UIDNAInfo info = UIDNA_INFO_INITIALIZER;
    int32_t length = uidna_nameToASCII_UTF8(
        idna, (const char *)name, count, (char *)result, capacity, &info, &status);
    uidna_close(idna);
    return U_FAILURE(status) || info.errors != 0 ? -1 : length;
}
