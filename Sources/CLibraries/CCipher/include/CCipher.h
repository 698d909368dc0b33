// The cryptographic primitives that the store needs from OpenSSL's libcrypto and libargon2.
//
// Algorithms are fetched once per process and contexts once per thread, because a lookup per call
// costs more than the operation. All functions are thread-safe. Unless stated otherwise, a function
// returns 1 on success and 0 if libcrypto fails.
#ifndef WARBLER_CCIPHER_H
#define WARBLER_CCIPHER_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum {
    warbler_digest_count = 32,
    warbler_key_count = 32,
    warbler_nonce_count = 12,
    warbler_tag_count = 16,
    warbler_secret_slot_count = 64,
};

// SHA-256 of two concatenated buffers, either of which may be empty.
int warbler_sha256(const void *first, size_t first_count, const void *second,
                   size_t second_count, uint8_t *digest);

// Incremental SHA-256. Both `finish` and `drop` free the state.
typedef struct warbler_sha256_state warbler_sha256_state;
warbler_sha256_state *warbler_sha256_begin(void);
int warbler_sha256_update(warbler_sha256_state *state, const void *bytes, size_t count);
int warbler_sha256_finish(warbler_sha256_state *state, uint8_t *digest);
void warbler_sha256_drop(warbler_sha256_state *state);

// HMAC-SHA-256 (RFC 2104) of two concatenated buffers.
int warbler_hmac_sha256(const void *key, size_t key_count, const void *first,
                        size_t first_count, const void *second, size_t second_count,
                        uint8_t *mac);

// HMAC-SHA-1 with a 20-byte result. Use it only for TURN servers, which require it.
int warbler_hmac_sha1(const void *key, size_t key_count, const void *bytes, size_t count,
                      uint8_t *mac);

// HKDF-Expand (RFC 5869) with SHA-256. `info` is the concatenation of the two buffers. The output
// is limited to 255 blocks.
int warbler_hkdf_expand(const uint8_t *prk, const void *first, size_t first_count,
                        const void *second, size_t second_count, uint8_t *out,
                        size_t out_count);

// AES-256-GCM. `out` holds `count` + 16 bytes: ciphertext, then tag.
int warbler_gcm_seal(const uint8_t *key, const uint8_t *nonce, const void *aad,
                     size_t aad_count, const void *plaintext, size_t count, uint8_t *out);

// Decrypts `count` bytes of ciphertext and tag into `count` - 16 bytes. Returns 1 on success, 0 if
// authentication fails (`out` is then zeroed), or -1 if libcrypto fails.
int warbler_gcm_open(const uint8_t *key, const uint8_t *nonce, const void *aad,
                     size_t aad_count, const void *sealed, size_t count, uint8_t *out);

// Argon2id, version 1.3. Returns 0, or libargon2's error code.
int warbler_argon2id(uint32_t passes, uint32_t memory_kib, uint32_t lanes,
                     const void *password, size_t password_count, const void *salt,
                     size_t salt_count, uint8_t *out, size_t out_count);

// Returns whether a password matches a bcrypt hash. Both are NUL-terminated.
int warbler_bcrypt_matches(const char *password, const char *hash);

// Return whether a third-party signature over the message is valid, using SHA-256. The RSA variant
// is RSASSA-PKCS1-v1_5 with a big-endian modulus and exponent. The P-256 variant is ECDSA with a
// 65-byte point (4, x, y) and a 64-byte signature (r, s). Both return 0 for an invalid key.
int warbler_verify_rsa(const uint8_t *modulus, size_t modulus_count, const uint8_t *exponent,
                       size_t exponent_count, const void *message, size_t message_count,
                       const uint8_t *signature, size_t signature_count);
int warbler_verify_p256(const uint8_t *point, const void *message, size_t message_count,
                        const uint8_t *signature);

// Returns 1 if both buffers are equal. The running time depends only on `count`.
int warbler_equal(const void *a, const void *b, size_t count);

// Removes the most recently used keys from this thread's cipher contexts.
void warbler_forget_keys(void);
// Overwrites the bytes with zeros in a way that the compiler cannot optimize away.
void warbler_zero(void *bytes, size_t count);

// Fills the buffer with random bytes from the kernel. Returns 0 only if getrandom is unavailable.
int warbler_getrandom(void *bytes, size_t count);

// Allocates a 64-byte key slot. Its pages are excluded from core dumps and, if the locked-memory
// limit allows, from swap. Aborts if the machine is out of memory.
void *warbler_secret_take(void);
// Zeroes and frees the slot.
void warbler_secret_give(void *slot);
// Disables core dumps and tracing by other processes of the same user, so that reading this
// process's memory requires the privilege to read all memory. Returns whether it succeeded.
int warbler_forbid_dumps(void);
// Reports how many bytes of slot memory are locked and how many could not be locked.
void warbler_secret_usage(size_t *locked, size_t *unlocked);

#ifdef __cplusplus
}
#endif
#endif
