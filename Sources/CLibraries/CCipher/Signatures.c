#include "CCipher.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>

// Returns a public key of the named type, or NULL if the parameters are invalid.
static EVP_PKEY *public_key(const char *type, OSSL_PARAM_BLD *builder) {
    EVP_PKEY *key = NULL;
    OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (!parameters || !context || EVP_PKEY_fromdata_init(context) <= 0
        || EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, parameters) <= 0)
        key = NULL;
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(parameters);
    return key;
}

static int verify(EVP_PKEY *key, const void *message, size_t message_count,
                  const uint8_t *signature, size_t signature_count) {
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    int valid = key && context
        && EVP_DigestVerifyInit_ex(context, NULL, "SHA256", NULL, NULL, key, NULL) > 0
        && EVP_DigestVerify(context, signature, signature_count, message, message_count) == 1;
    EVP_MD_CTX_free(context);
    return valid;
}

int warbler_verify_rsa(const uint8_t *modulus, size_t modulus_count, const uint8_t *exponent,
                       size_t exponent_count, const void *message, size_t message_count,
                       const uint8_t *signature, size_t signature_count) {
    BIGNUM *n = BN_bin2bn(modulus, (int)modulus_count, NULL);
    BIGNUM *e = BN_bin2bn(exponent, (int)exponent_count, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    EVP_PKEY *key = NULL;
    if (n && e && builder && OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n)
        && OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e))
        key = public_key("RSA", builder);
    int valid = verify(key, message, message_count, signature, signature_count);
    EVP_PKEY_free(key);
    OSSL_PARAM_BLD_free(builder);
    BN_free(n);
    BN_free(e);
    return valid;
}

int warbler_verify_p256(const uint8_t *point, const void *message, size_t message_count,
                        const uint8_t *signature) {
    // The signature is the raw concatenation of r and s, but libcrypto expects a DER sequence.
    ECDSA_SIG *numbers = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature, 32, NULL), *s = BN_bin2bn(signature + 32, 32, NULL);
    if (!numbers || !r || !s || !ECDSA_SIG_set0(numbers, r, s)) {
        BN_free(r);
        BN_free(s);
        ECDSA_SIG_free(numbers);
        return 0;
    }
    uint8_t *sequence = NULL;
    int count = i2d_ECDSA_SIG(numbers, &sequence);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    EVP_PKEY *key = NULL;
    if (builder
        && OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, "prime256v1", 0)
        && OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, 65))
        key = public_key("EC", builder);
    int valid = count > 0 && verify(key, message, message_count, sequence, (size_t)count);
    EVP_PKEY_free(key);
    OSSL_PARAM_BLD_free(builder);
    OPENSSL_free(sequence);
    ECDSA_SIG_free(numbers);
    return valid;
}
