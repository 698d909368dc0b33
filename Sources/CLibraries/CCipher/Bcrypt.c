#include "CCipher.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <string.h>

int warbler_bcrypt_matches(const char *password, const char *hash) {
    struct crypt_data data = {0};
    const char *result = crypt_rn(password, hash, &data, sizeof data);
    size_t count = strlen(hash);
    int matches = result && strlen(result) == count && CRYPTO_memcmp(result, hash, count) == 0;
    OPENSSL_cleanse(&data, sizeof data);
    return matches;
}
