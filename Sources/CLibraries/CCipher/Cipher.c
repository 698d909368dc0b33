#include "CCipher.h"

#include <argon2.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <errno.h>

// Fetched once: EVP_sha256() and EVP_aes_256_gcm() would be looked up again on every use.
static EVP_MD *sha256_algorithm;
static EVP_CIPHER *gcm_algorithm;
static pthread_key_t contexts_key;
static pthread_once_t once = PTHREAD_ONCE_INIT;

typedef struct {
    EVP_MD_CTX *digest;
    EVP_CIPHER_CTX *seal;
    EVP_CIPHER_CTX *open;
} contexts;

static _Thread_local contexts *thread_contexts;

static void free_contexts(void *value) {
    contexts *ctx = value;
    EVP_MD_CTX_free(ctx->digest);
    EVP_CIPHER_CTX_free(ctx->seal);
    EVP_CIPHER_CTX_free(ctx->open);
    free(ctx);
    thread_contexts = NULL;
}

static void fetch_algorithms(void) {
    sha256_algorithm = EVP_MD_fetch(NULL, "SHA256", NULL);
    gcm_algorithm = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
    pthread_key_create(&contexts_key, free_contexts);
}

static contexts *make_contexts(void) {
    pthread_once(&once, fetch_algorithms);
    if (!sha256_algorithm || !gcm_algorithm) return NULL;
    contexts *ctx = calloc(1, sizeof *ctx);
    if (!ctx) return NULL;
    ctx->digest = EVP_MD_CTX_new();
    ctx->seal = EVP_CIPHER_CTX_new();
    ctx->open = EVP_CIPHER_CTX_new();
    if (!ctx->digest || !ctx->seal || !ctx->open
        || !EVP_EncryptInit_ex2(ctx->seal, gcm_algorithm, NULL, NULL, NULL)
        || !EVP_DecryptInit_ex2(ctx->open, gcm_algorithm, NULL, NULL, NULL)) {
        free_contexts(ctx);
        return NULL;
    }
    pthread_setspecific(contexts_key, ctx);
    thread_contexts = ctx;
    return ctx;
}

static inline contexts *current(void) {
    return thread_contexts ? thread_contexts : make_contexts();
}

static int sha256_parts(EVP_MD_CTX *digest, const void *block, size_t block_count,
                        const void *first, size_t first_count, const void *second,
                        size_t second_count, const void *third, size_t third_count,
                        uint8_t *out) {
    return EVP_DigestInit_ex2(digest, sha256_algorithm, NULL)
        && (!block_count || EVP_DigestUpdate(digest, block, block_count))
        && (!first_count || EVP_DigestUpdate(digest, first, first_count))
        && (!second_count || EVP_DigestUpdate(digest, second, second_count))
        && (!third_count || EVP_DigestUpdate(digest, third, third_count))
        && EVP_DigestFinal_ex(digest, out, NULL);
}

void warbler_forget_keys(void) {
    static const uint8_t zeros[32];
    if (!thread_contexts) return;
    EVP_EncryptInit_ex2(thread_contexts->seal, NULL, zeros, zeros, NULL);
    EVP_DecryptInit_ex2(thread_contexts->open, NULL, zeros, zeros, NULL);
}

int warbler_sha256(const void *first, size_t first_count, const void *second,
                   size_t second_count, uint8_t *digest) {
    contexts *ctx = current();
    return ctx
        && sha256_parts(ctx->digest, NULL, 0, first, first_count, second, second_count, NULL, 0,
                        digest);
}

struct warbler_sha256_state {
    EVP_MD_CTX *digest;
};

warbler_sha256_state *warbler_sha256_begin(void) {
    if (!current()) return NULL;
    warbler_sha256_state *state = malloc(sizeof *state);
    if (!state) return NULL;
    state->digest = EVP_MD_CTX_new();
    if (!state->digest || !EVP_DigestInit_ex2(state->digest, sha256_algorithm, NULL)) {
        warbler_sha256_drop(state);
        return NULL;
    }
    return state;
}

int warbler_sha256_update(warbler_sha256_state *state, const void *bytes, size_t count) {
    return count == 0 || EVP_DigestUpdate(state->digest, bytes, count);
}

int warbler_sha256_finish(warbler_sha256_state *state, uint8_t *digest) {
    int done = EVP_DigestFinal_ex(state->digest, digest, NULL);
    warbler_sha256_drop(state);
    return done;
}

void warbler_sha256_drop(warbler_sha256_state *state) {
    EVP_MD_CTX_free(state->digest);
    free(state);
}

enum { hmac_block_count = 64 };

static int hmac_parts(const void *key, size_t key_count, const void *first, size_t first_count,
                      const void *second, size_t second_count, const void *third,
                      size_t third_count, uint8_t *mac) {
    contexts *ctx = current();
    if (!ctx) return 0;
    uint8_t padded[hmac_block_count] = {0};
    uint8_t inner[warbler_digest_count];
    if (key_count > hmac_block_count) {
        if (!sha256_parts(ctx->digest, NULL, 0, key, key_count, NULL, 0, NULL, 0, padded))
            return 0;
    } else if (key_count) {
        memcpy(padded, key, key_count);
    }
    for (int i = 0; i < hmac_block_count; i++) padded[i] ^= 0x36;
    int done = sha256_parts(ctx->digest, padded, hmac_block_count, first, first_count, second,
                            second_count, third, third_count, inner);
    for (int i = 0; i < hmac_block_count; i++) padded[i] ^= 0x36 ^ 0x5c;
    done = done
        && sha256_parts(ctx->digest, padded, hmac_block_count, inner, sizeof inner, NULL, 0, NULL, 0,
                        mac);
    OPENSSL_cleanse(padded, sizeof padded);
    OPENSSL_cleanse(inner, sizeof inner);
    return done;
}

int warbler_hmac_sha256(const void *key, size_t key_count, const void *first,
                        size_t first_count, const void *second, size_t second_count,
                        uint8_t *mac) {
    return hmac_parts(key, key_count, first, first_count, second, second_count, NULL, 0, mac);
}

int warbler_hmac_sha1(const void *key, size_t key_count, const void *bytes, size_t count,
                      uint8_t *mac) {
    if (key_count > INT_MAX) return 0;
    return HMAC(EVP_sha1(), key, (int)key_count, bytes, count, mac, NULL) != NULL;
}

// Each HMAC takes three inputs. The first block uses them for the two parts of the info and the
// counter. Later blocks also need the previous block, so they concatenate the info first.
int warbler_hkdf_expand(const uint8_t *prk, const void *first, size_t first_count,
                        const void *second, size_t second_count, uint8_t *out,
                        size_t out_count) {
    if (out_count > 255 * (size_t)warbler_digest_count) return 0;
    uint8_t block[warbler_digest_count];
    uint8_t *joined = NULL;
    size_t info_count = first_count + second_count;
    int done = 1;
    for (uint8_t counter = 1; out_count > 0 && done; counter++) {
        if (counter == 1) {
            done = hmac_parts(prk, warbler_digest_count, first, first_count, second,
                              second_count, &counter, 1, block);
        } else {
            if (!joined) {
                joined = malloc(info_count + 1);
                if (!joined) { done = 0; break; }
                if (first_count) memcpy(joined, first, first_count);
                if (second_count) memcpy(joined + first_count, second, second_count);
            }
            done = hmac_parts(prk, warbler_digest_count, block, sizeof block, joined,
                              info_count, &counter, 1, block);
        }
        size_t taken = out_count < sizeof block ? out_count : sizeof block;
        memcpy(out, block, taken);
        out += taken;
        out_count -= taken;
    }
    free(joined);
    OPENSSL_cleanse(block, sizeof block);
    return done;
}

int warbler_gcm_seal(const uint8_t *key, const uint8_t *nonce, const void *aad,
                     size_t aad_count, const void *plaintext, size_t count, uint8_t *out) {
    contexts *ctx = current();
    int written = 0;
    if (!ctx || count > INT_MAX - 32 || aad_count > INT_MAX) return 0;
    if (!EVP_EncryptInit_ex2(ctx->seal, NULL, key, nonce, NULL)) return 0;
    if (aad_count && !EVP_EncryptUpdate(ctx->seal, NULL, &written, aad, (int)aad_count)) return 0;
    if (count && !EVP_EncryptUpdate(ctx->seal, out, &written, plaintext, (int)count)) return 0;
    return EVP_EncryptFinal_ex(ctx->seal, out + count, &written)
        && EVP_CIPHER_CTX_ctrl(ctx->seal, EVP_CTRL_AEAD_GET_TAG, warbler_tag_count, out + count);
}

int warbler_gcm_open(const uint8_t *key, const uint8_t *nonce, const void *aad,
                     size_t aad_count, const void *sealed, size_t count, uint8_t *out) {
    contexts *ctx = current();
    int written = 0;
    if (!ctx || count > INT_MAX - 32 || aad_count > INT_MAX) return -1;
    if (count < warbler_tag_count) return 0;
    size_t body = count - warbler_tag_count;
    if (!EVP_DecryptInit_ex2(ctx->open, NULL, key, nonce, NULL)) return -1;
    if (aad_count && !EVP_DecryptUpdate(ctx->open, NULL, &written, aad, (int)aad_count)) return -1;
    if (body && !EVP_DecryptUpdate(ctx->open, out, &written, sealed, (int)body)) return -1;
    uint8_t tag[warbler_tag_count];
    memcpy(tag, (const uint8_t *)sealed + body, sizeof tag);
    if (!EVP_CIPHER_CTX_ctrl(ctx->open, EVP_CTRL_AEAD_SET_TAG, sizeof tag, tag)) return -1;
    if (EVP_DecryptFinal_ex(ctx->open, tag, &written) > 0) return 1;
    // Unauthenticated plaintext must never reach the caller.
    OPENSSL_cleanse(out, body);
    return 0;
}

int warbler_argon2id(uint32_t passes, uint32_t memory_kib, uint32_t lanes,
                     const void *password, size_t password_count, const void *salt,
                     size_t salt_count, uint8_t *out, size_t out_count) {
    return argon2id_hash_raw(passes, memory_kib, lanes, password, password_count, salt,
                             salt_count, out, out_count);
}

int warbler_equal(const void *a, const void *b, size_t count) {
    return CRYPTO_memcmp(a, b, count) == 0;
}

void warbler_zero(void *bytes, size_t count) { OPENSSL_cleanse(bytes, count); }

int warbler_getrandom(void *bytes, size_t count) {
    uint8_t *next = bytes;
    while (count > 0) {
        ssize_t taken = getrandom(next, count, 0);
        if (taken < 0) {
            if (errno == EINTR) continue;
            return 0;
        }
        next += taken;
        count -= (size_t)taken;
    }
    return 1;
}
