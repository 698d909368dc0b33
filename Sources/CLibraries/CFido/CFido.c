#include "CFido.h"

#include <fido.h>
#include <fido/eddsa.h>
#include <fido/es256.h>
#include <fido/rs256.h>
#include <openssl/evp.h>

// Converts the key to libfido2's representation and calls `use` with it. Returns 0 if that fails.
typedef int (*key_callback)(int kind, const void *key, void *context);

static int with_key(int kind, const uint8_t *key, size_t count, key_callback use, void *context) {
    // Initializes libfido2's thread-local state. The call is cheap.
    fido_init(0);
    int result = 0;
    switch (kind) {
    case WFIDO_es256: {
        es256_pk_t *parsed = es256_pk_new();
        if (parsed && count == 64 && es256_pk_from_ptr(parsed, key, count) == FIDO_OK)
            result = use(kind, parsed, context);
        es256_pk_free(&parsed);
        break;
    }
    case WFIDO_eddsa: {
        eddsa_pk_t *parsed = eddsa_pk_new();
        if (parsed && count == 32 && eddsa_pk_from_ptr(parsed, key, count) == FIDO_OK)
            result = use(kind, parsed, context);
        eddsa_pk_free(&parsed);
        break;
    }
    case WFIDO_rs256: {
        rs256_pk_t *parsed = rs256_pk_new();
        if (parsed && count == 256 + 3 && rs256_pk_from_ptr(parsed, key, count) == FIDO_OK)
            result = use(kind, parsed, context);
        rs256_pk_free(&parsed);
        break;
    }
    }
    return result;
}

static int is_key(int kind, const void *key, void *context) {
    (void)context;
    EVP_PKEY *parsed = kind == WFIDO_es256   ? es256_pk_to_EVP_PKEY(key)
                     : kind == WFIDO_eddsa ? eddsa_pk_to_EVP_PKEY(key)
                                           : rs256_pk_to_EVP_PKEY(key);
    EVP_PKEY_free(parsed);
    return parsed != NULL;
}

int WFIDO_is_key(int kind, const uint8_t *key, size_t key_count) {
    return with_key(kind, key, key_count, is_key, NULL);
}

static int verify(int kind, const void *key, void *assertion) {
    return fido_assert_verify(assertion, 0, kind, key) == FIDO_OK;
}

int WFIDO_signed(int kind, const uint8_t *key, size_t key_count, const char *host,
                 const uint8_t *data, size_t data_count, const uint8_t *client_data_hash,
                 const uint8_t *signature, size_t signature_count) {
    fido_init(0);
    fido_assert_t *assertion = fido_assert_new();
    int result =
        assertion && fido_assert_set_clientdata_hash(assertion, client_data_hash, 32) == FIDO_OK
        && fido_assert_set_rp(assertion, host) == FIDO_OK
        && fido_assert_set_up(assertion, FIDO_OPT_TRUE) == FIDO_OK
        && fido_assert_set_count(assertion, 1) == FIDO_OK
        && fido_assert_set_authdata_raw(assertion, 0, data, data_count) == FIDO_OK
        && fido_assert_set_sig(assertion, 0, signature, signature_count) == FIDO_OK
        && with_key(kind, key, key_count, verify, assertion);
    fido_assert_free(&assertion);
    return result;
}
