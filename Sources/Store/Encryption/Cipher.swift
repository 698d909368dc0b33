internal import CCipher

/// An error from decrypting or parsing a ciphertext.
package enum SealError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Authentication failed: the key or the associated data is wrong, or the bytes were modified.
    case authenticationFailed
    /// The data is shorter than its header and tag, or has an unknown version.
    case malformed(String)

    package var description: String {
        switch self {
        case .authenticationFailed:
            "decryption failed: the key or the context is wrong, or the data was modified"
        case .malformed(let why): "malformed ciphertext: \(why)"
        }
    }
}

/// The cryptographic primitives that Warbler uses. Keys have 32 bytes, nonces 12 and tags 16.
///
/// These functions never generate a nonce or a salt. The caller passes all randomness as
/// parameters.
package enum Cipher {
    package static let keyCount = 32
    package static let nonceCount = 12
    package static let tagCount = 16

    package static func sha256(_ bytes: [UInt8]) -> [UInt8] { Digest(of: bytes).bytes }
    package static func sha256(_ bytes: ArraySlice<UInt8>) -> [UInt8] { Digest(of: bytes).bytes }

    /// HMAC-SHA-256 (RFC 2104): 32 bytes.
    package static func hmacSHA256(key: [UInt8], _ data: [UInt8]) -> [UInt8] {
        key.withUnsafeBytes { hmac(key: $0, data[...]) }
    }

    /// Returns the 20-byte HMAC-SHA-1. TURN servers support no other MAC. No stored data depends on
    /// it.
    package static func hmacSHA1(key: [UInt8], _ data: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 20) { mac, count in
            precondition(
                warbler_hmac_sha1(key, key.count, data, data.count, mac.baseAddress) == 1,
                "HMAC-SHA-1 failed in libcrypto"
            )
            count = 20
        }
    }

    /// Returns the HMAC-SHA-256 without copying the key out of protected memory. Used for tokens
    /// and the pepper.
    package static func hmacSHA256(key: SecretKey, _ data: [UInt8]) -> [UInt8] {
        key.withUnsafeBytes { hmac(key: $0, data[...]) }
    }

    private static func hmac(key: UnsafeRawBufferPointer, _ data: ArraySlice<UInt8>) -> [UInt8] {
        data.withUnsafeBytes { data in
            filled(Digest.count) {
                warbler_hmac_sha256(
                    key.baseAddress,
                    key.count,
                    data.baseAddress,
                    data.count,
                    nil,
                    0,
                    $0
                )
            }
        }
    }

    /// HKDF-Extract (RFC 5869): 32 bytes.
    package static func hkdfExtract(salt: [UInt8], ikm: [UInt8]) -> [UInt8] {
        hmacSHA256(key: salt, ikm)
    }

    /// HKDF-Expand (RFC 5869): `count` bytes, at most 8,160.
    package static func hkdfExpand(prk: [UInt8], info: [UInt8], count: Int) -> [UInt8] {
        precondition(prk.count == Digest.count, "the HKDF pseudorandom key is not 32 bytes long")
        return prk.withUnsafeBytes { expand(prk: $0, info: info, count: count) }
    }

    /// Derives a key with HKDF-Extract and HKDF-Expand (RFC 5869).
    ///
    /// - Parameter number: A parameter that follows the label as eight big-endian bytes.
    package static func derive(
        from key: SecretKey,
        salt: [UInt8] = [],
        for label: KeyDerivationLabel,
        number: UInt64? = nil
    ) -> SecretKey {
        let prk = key.withUnsafeBytes { ikm in
            SecretKey { out in
                salt.withUnsafeBytes {
                    warbler_hmac_sha256(
                        $0.baseAddress,
                        $0.count,
                        ikm.baseAddress,
                        ikm.count,
                        nil,
                        0,
                        out
                    )
                }
            }
        }
        return prk.expanded(for: label, number: number)
    }

    static func expand(
        prk: UnsafeRawBufferPointer,
        info: [UInt8],
        count: Int
    ) -> [UInt8] {
        precondition(count <= 255 * Digest.count, "the HKDF output exceeds 255 blocks")
        return info.withUnsafeBytes { info in
            filled(count) {
                warbler_hkdf_expand(
                    prk.baseAddress!.assumingMemoryBound(to: UInt8.self),
                    info.baseAddress,
                    info.count,
                    nil,
                    0,
                    $0,
                    count
                )
            }
        }
    }

    /// Encrypts with AES-256-GCM (NIST SP 800-38D) and returns the ciphertext followed by the tag.
    package static func sealGCM(
        key: [UInt8],
        nonce: [UInt8],
        aad: [UInt8],
        _ plaintext: [UInt8]
    ) -> [UInt8] {
        precondition(key.count == keyCount, "the AES-256 key is not 32 bytes long")
        return key.withUnsafeBytes {
            seal(key: $0, nonce: nonce, aad: aad, plaintext[...], after: [])
        }
    }

    package static func sealGCM(
        key: SecretKey,
        nonce: [UInt8],
        aad: [UInt8],
        _ plaintext: [UInt8]
    ) -> [UInt8] {
        sealGCM(key: key, nonce: nonce, aad: aad, plaintext[...])
    }

    package static func sealGCM(
        key: SecretKey,
        nonce: [UInt8],
        aad: [UInt8],
        _ plaintext: ArraySlice<UInt8>
    ) -> [UInt8] {
        key.withUnsafeBytes { seal(key: $0, nonce: nonce, aad: aad, plaintext, after: []) }
    }

    /// Like `sealGCM`, but the result begins with the nonce.
    package static func sealWithNonce(
        key: SecretKey,
        nonce: [UInt8],
        aad: [UInt8],
        _ plaintext: [UInt8]
    ) -> [UInt8] {
        nonce + sealGCM(key: key, nonce: nonce, aad: aad, plaintext)
    }

    /// Decrypts a result of `sealWithNonce`.
    package static func openWithNonce(
        key: SecretKey,
        aad: [UInt8],
        _ sealed: ArraySlice<UInt8>
    ) throws(SealError) -> [UInt8] {
        guard sealed.count >= nonceCount else { throw .malformed("the ciphertext has no nonce") }
        let nonce = Array(sealed.prefix(nonceCount))
        return try openGCM(key: key, nonce: nonce, aad: aad, sealed.dropFirst(nonceCount))
    }

    package static func openGCM(
        key: [UInt8],
        nonce: [UInt8],
        aad: [UInt8],
        _ sealed: ArraySlice<UInt8>
    ) throws(SealError) -> [UInt8] {
        precondition(key.count == keyCount, "the AES-256 key is not 32 bytes long")
        // `Array.withUnsafeBytes` does not preserve typed errors, so the error is returned in a
        // `Result`.
        let result = key.withUnsafeBytes { key in
            Result { () throws(SealError) in
                try open(key: key, nonce: nonce, aad: aad, sealed)
            }
        }
        return try result.get()
    }

    package static func openGCM(
        key: SecretKey,
        nonce: [UInt8],
        aad: [UInt8],
        _ sealed: ArraySlice<UInt8>
    ) throws(SealError) -> [UInt8] {
        try key.withUnsafeBytes { key throws(SealError) in
            try open(key: key, nonce: nonce, aad: aad, sealed)
        }
    }

    /// Compares two byte arrays in a time that depends only on their lengths.
    package static func constantTimeEquals(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        guard a.count == b.count else { return false }
        return a.withUnsafeBytes { a in
            b.withUnsafeBytes { b in
                a.isEmpty || warbler_equal(a.baseAddress, b.baseAddress, a.count) == 1
            }
        }
    }

    /// Zeroes `bytes` in place and empties the array. Earlier copies are not affected.
    package static func wipe(_ bytes: inout [UInt8]) {
        bytes.withUnsafeMutableBytes {
            if let base = $0.baseAddress { warbler_zero(base, $0.count) }
        }
        bytes = []
    }

    /// Clears the recently used keys that this thread caches. Call it after using a key whose
    /// destruction is reported to users.
    static func clearCachedKeys() { warbler_forget_keys() }

    /// Returns `header`, the ciphertext and the tag in one allocation.
    static func seal(
        key: UnsafeRawBufferPointer,
        nonce: [UInt8],
        aad: [UInt8],
        _ plaintext: ArraySlice<UInt8>,
        after header: [UInt8]
    ) -> [UInt8] {
        precondition(nonce.count == nonceCount, "the GCM nonce is not 12 bytes long")
        return aad.withUnsafeBytes { aad in
            plaintext.withUnsafeBytes { plaintext in
                filled(header.count + plaintext.count + tagCount) { out in
                    for (offset, byte) in header.enumerated() { out[offset] = byte }
                    return warbler_gcm_seal(
                        key.baseAddress!.assumingMemoryBound(to: UInt8.self),
                        nonce,
                        aad.baseAddress,
                        aad.count,
                        plaintext.baseAddress,
                        plaintext.count,
                        out + header.count
                    )
                }
            }
        }
    }

    static func open(
        key: UnsafeRawBufferPointer,
        nonce: [UInt8],
        aad: [UInt8],
        _ sealed: ArraySlice<UInt8>
    ) throws(SealError) -> [UInt8] {
        precondition(nonce.count == nonceCount, "the GCM nonce is not 12 bytes long")
        guard sealed.count >= tagCount else {
            throw .malformed("the data is shorter than an authentication tag")
        }
        var status: Int32 = 0
        let body = aad.withUnsafeBytes { aad in
            sealed.withUnsafeBytes { sealed in
                [UInt8](unsafeUninitializedCapacity: max(1, sealed.count - tagCount)) {
                    out,
                    count in
                    status = warbler_gcm_open(
                        key.baseAddress!.assumingMemoryBound(to: UInt8.self),
                        nonce,
                        aad.baseAddress,
                        aad.count,
                        sealed.baseAddress,
                        sealed.count,
                        out.baseAddress!
                    )
                    count = status == 1 ? sealed.count - tagCount : 0
                }
            }
        }
        precondition(status >= 0, "AES-GCM failed in libcrypto")
        guard status == 1 else { throw .authenticationFailed }
        return body
    }

    /// An array of `count` bytes that a libcrypto call fills.
    private static func filled(
        _ count: Int,
        _ fill: (UnsafeMutablePointer<UInt8>) -> Int32
    ) -> [UInt8] {
        guard count > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            precondition(fill(buffer.baseAddress!) == 1, "a libcrypto call failed")
            initialized = count
        }
    }
}
