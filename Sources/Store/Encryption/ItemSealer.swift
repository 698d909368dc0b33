internal import Primitives

/// The kind of an account item. It is an input to the key derivation, so an encrypted profile
/// cannot be decrypted as a credential. The raw values are stored on disk; never reuse one.
package enum ItemKind: UInt8, Sendable, CaseIterable {
    case profile = 1
    case accountData = 2
    case roomAccountData = 3
    case credential = 4
    case device = 5
    case deviceKeys = 6
    case filter = 7
    case toDevice = 8
    case pushRule = 9
    case pusher = 10
    case thirdPartyIdentifier = 11
    case receipt = 12
    case transaction = 13
    case media = 14
    case other = 255
}

/// The associated data of an encrypted account item.
package struct ItemBinding: Sendable {
    package let user: String
    package let kind: ItemKind
    /// The item's name within its kind, such as the account data type or the device ID.
    package let name: String

    package init(user: String, kind: ItemKind, name: String) {
        self.user = user
        self.kind = kind
        self.name = name
    }
}

/// The cipher for account items, which are encrypted with their user's key.
///
/// An item can be rewritten with different content, so each encryption derives a one-time key from
/// a fresh 16-byte salt. This makes the zero nonce safe. The layout is version, key ID, salt,
/// generation (in version 2), ciphertext and tag (`Specs/Formats/SealedBody.md`).
package enum ItemSealer {
    package static let saltCount = 16
    package static let overhead = headerCount + Cipher.tagCount
    private static let headerCount = 1 + 8 + saltCount

    /// `salt` must be 16 fresh random bytes.
    package static func seal(
        _ plaintext: [UInt8],
        for binding: ItemBinding,
        with key: UserKey,
        salt: [UInt8]
    ) -> [UInt8] {
        precondition(salt.count == saltCount, "the salt is not 16 bytes long")
        var header = ByteWriter(reserving: headerCount)
        header.u8(key.generation == .none ? 1 : 2)
        header.u64(key.id.raw)
        header.raw(salt)
        if key.generation != .none { header.u64(key.generation.raw) }
        let aad = associatedData(header.bytes[...], binding)
        return itemKey(binding.kind, key, salt: salt).withUnsafeBytes {
            Cipher.seal(
                key: $0,
                nonce: zeroNonce,
                aad: aad,
                plaintext[...],
                after: header.bytes
            )
        }
    }

    package static func open(
        _ sealed: ArraySlice<UInt8>,
        for binding: ItemBinding,
        with key: UserKey
    ) throws(SealError) -> [UInt8] {
        guard try keyIDs(of: sealed) == (key.id, key.generation) else {
            throw .authenticationFailed
        }
        let bodyStart = sealed.startIndex + headerCount + (key.generation == .none ? 0 : 8)
        let header = sealed[sealed.startIndex..<bodyStart]
        let aad = associatedData(header, binding)
        let salt = Array(header.prefix(headerCount).suffix(saltCount))
        let oneTime = itemKey(binding.kind, key, salt: salt)
        return try oneTime.withUnsafeBytes { bytes throws(SealError) in
            try Cipher.open(key: bytes, nonce: zeroNonce, aad: aad, sealed[bodyStart...])
        }
    }

    package static func open(
        _ sealed: [UInt8],
        for binding: ItemBinding,
        with key: UserKey
    ) throws(SealError) -> [UInt8] {
        try open(sealed[...], for: binding, with: key)
    }

    /// Returns the length of the item's plaintext, without authenticating the item.
    package static func plaintextCount(of sealed: ArraySlice<UInt8>) throws(SealError) -> Int {
        try sealed.count - overhead - (keyIDs(of: sealed).generation == .none ? 0 : 8)
    }

    /// Returns the ID of the user key that decrypts the item.
    package static func keyID(of sealed: ArraySlice<UInt8>) throws(SealError) -> KeyID {
        try keyIDs(of: sealed).user
    }

    /// Returns the key IDs of the item's user key and server key generation.
    package static func keyIDs(
        of sealed: ArraySlice<UInt8>
    ) throws(SealError) -> (user: KeyID, generation: KeyID) {
        guard sealed.count >= overhead else {
            throw .malformed(
                "an encrypted item must have at least \(overhead) bytes, but has \(sealed.count)"
            )
        }
        var reader = ByteReader(sealed)
        do throws(DecodeError) {
            let version = try reader.u8()
            guard version == 1 || version == 2 else { throw .unknownVersion(UInt64(version)) }
            let user = KeyID(try reader.u64())
            _ = try reader.raw(saltCount)
            let generation = version == 1 ? KeyID.none : KeyID(try reader.u64())
            _ = try reader.raw(Cipher.tagCount)
            return (user, generation)
        } catch {
            throw .malformed(error.description)
        }
    }

    private static func itemKey(_ kind: ItemKind, _ key: UserKey, salt: [UInt8]) -> SecretKey {
        extract(saltBytes: salt, from: key.secret)
            .expanded(for: .userItem, context: [kind.rawValue])
    }

    private static func associatedData(
        _ header: ArraySlice<UInt8>,
        _ binding: ItemBinding
    ) -> [UInt8] {
        var aad = ByteWriter(reserving: headerCount + 64)
        aad.raw(header)
        aad.string(binding.user)
        aad.u8(binding.kind.rawValue)
        aad.string(binding.name)
        return aad.bytes
    }
}
