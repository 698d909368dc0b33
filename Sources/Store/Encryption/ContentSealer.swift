internal import CCipher
internal import Primitives

/// The associated data of an encrypted event body. A body that is moved to another event, room or
/// type fails authentication.
package struct ContentBinding: Sendable {
    package let room: String
    package let event: String
    package let type: String
    /// The version of the plaintext layout (content, salt, parts).
    package let schema: UInt16

    package init(room: String, event: String, type: String, schema: UInt16) {
        self.room = room
        self.event = event
        self.type = type
        self.schema = schema
    }
}

/// The unencrypted header of an encrypted event body, which identifies its keys.
package struct SealedHeader: Equatable, Sendable {
    /// The size of a header without a generation.
    package static let count = 23
    package let schema: UInt16
    package let roomKey: KeyID
    package let userKey: KeyID
    package let epoch: UInt32
    /// The key ID of the server key generation, or `.none` for the first generation.
    package let generation: KeyID

    /// Reads the header of a sealed body (`Specs/Formats/SealedBody.md`).
    package init(of sealed: ArraySlice<UInt8>) throws(SealError) {
        guard sealed.count >= SealedHeader.count + Cipher.tagCount else {
            throw .malformed(
                "an encrypted body must have at least 39 bytes, but has \(sealed.count)"
            )
        }
        var reader = ByteReader(sealed)
        do throws(DecodeError) {
            let version = try reader.u8()
            guard version == 1 || version == 2 else { throw .unknownVersion(UInt64(version)) }
            schema = try reader.u16()
            epoch = try reader.u32()
            roomKey = KeyID(try reader.u64())
            userKey = KeyID(try reader.u64())
            generation = version == 1 ? .none : KeyID(try reader.u64())
            _ = try reader.raw(Cipher.tagCount)
        } catch {
            throw .malformed(error.description)
        }
    }
}

/// The cipher for event content, which is encrypted once, before replication.
///
/// Each event has a one-time key derived from its event ID, which commits to the content and a
/// random salt. Encryption is therefore deterministic and a zero nonce is safe. Never encrypt two
/// different plaintexts with the same event ID, user key and room key.
package enum ContentSealer {
    /// The number of bytes that encryption adds in the first generation.
    package static let overhead = SealedHeader.count + Cipher.tagCount

    package static func seal(
        _ plaintext: [UInt8],
        for binding: ContentBinding,
        with key: ContentKey
    ) -> [UInt8] {
        let headerEnd = headerCount(for: key)
        let total = headerEnd + plaintext.count + Cipher.tagCount
        return [UInt8](unsafeUninitializedCapacity: total) { out, initialized in
            writeHeader(schema: binding.schema, key: key, into: out)
            let header = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(out)[..<headerEnd])
            let done = withOneTimeKey(binding, key, header: header) { oneTime, aad in
                plaintext.withUnsafeBytes {
                    warbler_gcm_seal(
                        oneTime,
                        zeroNonce,
                        aad.baseAddress,
                        aad.count,
                        $0.baseAddress,
                        $0.count,
                        out.baseAddress! + headerEnd
                    )
                }
            }
            precondition(done == 1, "AES-GCM failed in libcrypto")
            initialized = total
        }
    }

    /// Returns the plaintext.
    ///
    /// - Throws: `SealError.authenticationFailed` if the keys, the binding or any bit differs from
    ///   the encryption.
    package static func open(
        _ sealed: ArraySlice<UInt8>,
        for binding: ContentBinding,
        with key: ContentKey
    ) throws(SealError) -> [UInt8] {
        let header = try SealedHeader(of: sealed)
        guard header.roomKey == key.roomKey, header.userKey == key.userKey,
            header.epoch == key.epoch, header.schema == binding.schema,
            header.generation == key.generation
        else { throw .authenticationFailed }
        let headerEnd = headerCount(for: key)
        let count = sealed.count - headerEnd - Cipher.tagCount
        var status: Int32 = 0
        let plaintext = sealed.withUnsafeBytes { sealed in
            [UInt8](unsafeUninitializedCapacity: max(1, count)) { out, initialized in
                let header = UnsafeRawBufferPointer(rebasing: sealed[..<headerEnd])
                status = withOneTimeKey(binding, key, header: header) { oneTime, aad in
                    warbler_gcm_open(
                        oneTime,
                        zeroNonce,
                        aad.baseAddress,
                        aad.count,
                        sealed.baseAddress! + headerEnd,
                        sealed.count - headerEnd,
                        out.baseAddress!
                    )
                }
                initialized = status == 1 ? count : 0
            }
        }
        precondition(status >= 0, "AES-GCM failed in libcrypto")
        guard status == 1 else { throw .authenticationFailed }
        return plaintext
    }

    package static func open(
        _ sealed: [UInt8],
        for binding: ContentBinding,
        with key: ContentKey
    ) throws(SealError) -> [UInt8] {
        try open(sealed[...], for: binding, with: key)
    }

    private static let label = KeyDerivationLabel.eventContent.bytes

    private static func headerCount(for key: ContentKey) -> Int {
        SealedHeader.count + (key.generation == .none ? 0 : 8)
    }

    private static func writeHeader(
        schema: UInt16,
        key: ContentKey,
        into out: UnsafeMutableBufferPointer<UInt8>
    ) {
        let raw = UnsafeMutableRawBufferPointer(out)
        raw[0] = key.generation == .none ? 1 : 2
        raw.storeBytes(of: schema.bigEndian, toByteOffset: 1, as: UInt16.self)
        raw.storeBytes(of: key.epoch.bigEndian, toByteOffset: 3, as: UInt32.self)
        raw.storeBytes(of: key.roomKey.raw.bigEndian, toByteOffset: 7, as: UInt64.self)
        raw.storeBytes(of: key.userKey.raw.bigEndian, toByteOffset: 15, as: UInt64.self)
        guard key.generation != .none else { return }
        raw.storeBytes(of: key.generation.raw.bigEndian, toByteOffset: 23, as: UInt64.self)
    }

    /// Derives the event's key and builds the associated data, both on the stack.
    ///
    /// The associated data is the header, which contains the epoch and the schema, followed by the
    /// length-prefixed room ID, event ID and type.
    private static func withOneTimeKey(
        _ binding: ContentBinding,
        _ key: ContentKey,
        header: UnsafeRawBufferPointer,
        _ body: (UnsafePointer<UInt8>, UnsafeRawBufferPointer) -> Int32
    ) -> Int32 {
        let room = binding.room.utf8.count
        let event = binding.event.utf8.count
        let aadCount = header.count + 12 + room + event + binding.type.utf8.count
        return withUnsafeTemporaryAllocation(
            byteCount: aadCount + Cipher.keyCount,
            alignment: 8
        ) { scratch in
            let oneTime = UnsafeMutableRawBufferPointer(rebasing: scratch[..<Cipher.keyCount])
            let aad = UnsafeMutableRawBufferPointer(rebasing: scratch[Cipher.keyCount...])
            aad.copyMemory(from: header)
            var end = header.count
            end = appendText(binding.room, to: aad, at: end)
            let eventStart = end + 4
            end = appendText(binding.event, to: aad, at: end)
            _ = appendText(binding.type, to: aad, at: end)
            let keyBytes = oneTime.baseAddress!.assumingMemoryBound(to: UInt8.self)
            let derived = key.pseudoRandomKey.withUnsafeBytes { prk in
                warbler_hkdf_expand(
                    prk.baseAddress!.assumingMemoryBound(to: UInt8.self),
                    label,
                    label.count,
                    aad.baseAddress! + eventStart,
                    event,
                    keyBytes,
                    Cipher.keyCount
                )
            }
            precondition(derived == 1, "HKDF failed in libcrypto")
            defer { warbler_zero(oneTime.baseAddress!, oneTime.count) }
            return body(keyBytes, UnsafeRawBufferPointer(aad))
        }
    }

    /// Writes a 32-bit length and the UTF-8 bytes, and returns the offset after them.
    private static func appendText(
        _ text: String,
        to buffer: UnsafeMutableRawBufferPointer,
        at start: Int
    ) -> Int {
        let count = text.utf8.count
        buffer.storeBytes(of: UInt32(count).bigEndian, toByteOffset: start, as: UInt32.self)
        let target = UnsafeMutableRawBufferPointer(
            rebasing: buffer[(start + 4)..<(start + 4 + count)]
        )
        if text.utf8.withContiguousStorageIfAvailable({
            target.copyMemory(from: UnsafeRawBufferPointer($0))
        }) == nil {
            target.copyBytes(from: text.utf8)
        }
        return start + 4 + count
    }
}

/// An all-zero nonce. It is safe only with a key that encrypts a single message.
let zeroNonce = [UInt8](repeating: 0, count: Cipher.nonceCount)

/// HKDF-Extract with a secret salt. The inputs and the result stay in protected memory.
func extract(salt: SecretKey, from key: SecretKey) -> SecretKey {
    salt.withUnsafeBytes { salt in
        key.withUnsafeBytes { ikm in
            SecretKey {
                warbler_hmac_sha256(
                    salt.baseAddress,
                    salt.count,
                    ikm.baseAddress,
                    ikm.count,
                    nil,
                    0,
                    $0
                )
            }
        }
    }
}

/// HKDF-Extract with a public salt.
func extract(saltBytes: [UInt8], from key: SecretKey) -> SecretKey {
    saltBytes.withUnsafeBytes { salt in
        key.withUnsafeBytes { ikm in
            SecretKey {
                warbler_hmac_sha256(
                    salt.baseAddress,
                    salt.count,
                    ikm.baseAddress,
                    ikm.count,
                    nil,
                    0,
                    $0
                )
            }
        }
    }
}
