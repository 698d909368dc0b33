// WebAuthn assertion verification with libfido2. All functions are thread-safe.
#ifndef WARBLER_CFIDO_H
#define WARBLER_CFIDO_H

#include <stddef.h>
#include <stdint.h>

// Key types by COSE algorithm number, with the layout of each public key.
enum {
    WFIDO_es256 = -7,   // x and y, 64 bytes
    WFIDO_eddsa = -8,   // 32 bytes
    WFIDO_rs256 = -257, // modulus and exponent, 256 + 3 bytes
};

// Returns 1 if the bytes are a valid key of this type. An ES256 key must be a point on the curve.
int WFIDO_is_key(int kind, const uint8_t *key, size_t key_count);

// Returns whether the key signed the authenticator data and the 32-byte SHA-256 hash of the client
// data, and whether the NUL-terminated `host` is the relying party in the authenticator data.
int WFIDO_signed(int kind, const uint8_t *key, size_t key_count, const char *host,
                 const uint8_t *data, size_t data_count, const uint8_t *client_data_hash,
                 const uint8_t *signature, size_t signature_count);

#endif
