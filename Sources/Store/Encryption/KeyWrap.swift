internal import Primitives

/// The purpose of a wrapped key. The raw values are stored on disk; never reuse one.
package enum WrappedKind: UInt8, Sendable, CaseIterable {
    case room = 1
    case user = 2
    case media = 3
    /// The secret of a `ServerKeyGeneration` after the first.
    case server = 4
    /// The secret of a `ServerKeyGeneration` that marks all earlier generations as compromised.
    case serverAfterCompromise = 5

    /// Whether the key is the secret of a `ServerKeyGeneration`.
    package var isServerKeyGeneration: Bool { self == .server || self == .serverAfterCompromise }
}

/// The unencrypted header of a wrapped key, which identifies the key and its wrap key.
package struct WrappedHeader: Equatable, Sendable {
    private static let version: UInt8 = 2
    static let count = 1 + 1 + 8 + 4 + 4 + 8 + Cipher.nonceCount
    package let kind: WrappedKind
    package let id: KeyID
    /// The epoch of a room key, or the number of a server key generation.
    package let keyEpoch: UInt32
    /// The epoch of the wrap key in the cluster key ring.
    package let wrapEpoch: WrapEpoch

    package init(kind: WrappedKind, id: KeyID, keyEpoch: UInt32, wrapEpoch: WrapEpoch) {
        self.kind = kind
        self.id = id
        self.keyEpoch = keyEpoch
        self.wrapEpoch = wrapEpoch
    }

    /// Reads the header of a wrapped key (`Specs/Formats/SealedBody.md`).
    package init(of wrapped: ArraySlice<UInt8>) throws(SealError) {
        guard wrapped.count >= WrappedHeader.count + Cipher.tagCount else {
            throw .malformed("the wrapped key is too short (\(wrapped.count) bytes)")
        }
        var reader = ByteReader(wrapped)
        do throws(DecodeError) {
            let version = try reader.u8()
            guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
            let rawKind = try reader.u8()
            guard let kind = WrappedKind(rawValue: rawKind) else {
                throw .unknownKind(UInt64(rawKind))
            }
            self.kind = kind
            id = KeyID(try reader.u64())
            keyEpoch = try reader.u32()
            wrapEpoch = WrapEpoch(number: try reader.u32(), fingerprint: try reader.u64())
        } catch {
            throw .malformed(error.description)
        }
    }

    fileprivate func encoded(nonce: [UInt8]) -> [UInt8] {
        precondition(nonce.count == Cipher.nonceCount, "the GCM nonce is not 12 bytes long")
        var writer = ByteWriter(reserving: WrappedHeader.count)
        writer.u8(Self.version)
        writer.u8(kind.rawValue)
        writer.u64(id.raw)
        writer.u32(keyEpoch)
        writer.u32(wrapEpoch.number)
        writer.u64(wrapEpoch.fingerprint)
        writer.raw(nonce)
        return writer.bytes
    }
}

/// AES-256-GCM key wrapping for the keys in the key partition's log and state store.
///
/// A wrapped key is bound to its ID, kind and epoch, and fails authentication with any others.
package enum KeyWrap {
    /// `nonce` must be 12 fresh random bytes; one epoch's key wraps at most 2³² keys.
    package static func wrap(
        _ secret: SecretKey,
        as header: WrappedHeader,
        with wrapKey: SecretKey,
        nonce: [UInt8]
    ) -> [UInt8] {
        secret.withExposedBytes { wrap(bytes: $0, as: header, with: wrapKey, nonce: nonce) }
    }

    /// Wraps a key that is not 32 bytes long, such as that of a certificate authority.
    package static func wrap(
        bytes: [UInt8],
        as header: WrappedHeader,
        with wrapKey: SecretKey,
        nonce: [UInt8]
    ) -> [UInt8] {
        let clear = header.encoded(nonce: nonce)
        defer { Cipher.clearCachedKeys() }
        return wrapKey.withUnsafeBytes {
            Cipher.seal(key: $0, nonce: nonce, aad: label + clear, bytes[...], after: clear)
        }
    }

    package static func unwrap(
        _ wrapped: ArraySlice<UInt8>,
        as expected: WrappedHeader,
        with wrapKey: SecretKey
    ) throws(SealError) -> SecretKey {
        var bytes = try unwrapBytes(wrapped, as: expected, with: wrapKey)
        defer { Cipher.wipe(&bytes) }
        guard bytes.count == SecretKey.count else {
            throw .malformed("a key must have 32 bytes, but has \(bytes.count)")
        }
        return SecretKey(bytes)
    }

    /// Checks that the header equals `expected`, then decrypts the key.
    package static func unwrapBytes(
        _ wrapped: ArraySlice<UInt8>,
        as expected: WrappedHeader,
        with wrapKey: SecretKey
    ) throws(SealError) -> [UInt8] {
        guard try WrappedHeader(of: wrapped) == expected else { throw .authenticationFailed }
        let bodyStart = wrapped.startIndex + WrappedHeader.count
        let clear = Array(wrapped[..<bodyStart])
        let nonce = Array(clear.suffix(Cipher.nonceCount))
        defer { Cipher.clearCachedKeys() }
        return try wrapKey.withUnsafeBytes { key throws(SealError) in
            try Cipher.open(key: key, nonce: nonce, aad: label + clear, wrapped[bodyStart...])
        }
    }

    private static let label = KeyDerivationLabel.keyWrap.bytes
}
