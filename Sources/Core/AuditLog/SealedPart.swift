package import Encryption
import MatrixModel
import Primitives

/// The personal data in an audit entry, encrypted with a monthly key and optionally a user key.
///
/// Destroying either key erases the data without changing the entry's hash. Each part has a derived
/// *per-entry key* that decrypts nothing else.
package struct SealedPart: Hashable, Sendable {
    /// The category of the personal data in a part.
    package enum Kind: String, Sendable {
        /// The user who performed the action, and the approver.
        case actor = "actor"
        /// The source address and the device.
        case address = "address"
        /// The user or object that the action affected.
        case subject = "subject"
    }

    /// A secret key and its ID.
    package typealias Key = (id: UInt64, secret: SecretKey)
    /// A per-entry key, and the ID of the user key that it depends on (0 for none).
    package typealias DerivedKey = (entryKey: [UInt8], user: UInt64)

    package static let saltCount = 16
    /// The maximum number of details in one part.
    package static let detailsMax = 8
    /// The bit of the monthly key's ID that is set if the header ends with a generation's key ID.
    private static let generationFlag: UInt64 = 1 << 63
    /// The plaintext is padded to a multiple of this size, so that its length reveals little about
    /// names.
    private static let blockCount = 48
    private static let nonce = [UInt8](repeating: 0, count: Cipher.nonceCount)

    package let kind: Kind
    /// The header and ciphertext. Empty if a key was destroyed before the entry was written.
    let bytes: [UInt8]

    private var hasGeneration: Bool { bytes.first ?? 0 >= 0x80 }
    private var headerCount: Int { 8 + Self.saltCount + 8 + (hasGeneration ? 8 : 0) }

    package static func erased(_ kind: Kind) -> SealedPart { SealedPart(kind: kind, bytes: []) }

    /// Encrypts details. `generation` is the current server key generation, or nil for the first.
    package static func sealing(
        _ details: [AuditDetail],
        as kind: Kind,
        month: Key,
        user: Key?,
        generation: Key?,
        salt: [UInt8]
    ) -> SealedPart {
        precondition(salt.count == saltCount, "the salt is not 16 bytes long")
        var json = JSONWriter()
        json.object { $0.members(details.prefix(detailsMax)) }
        var text = json.finish()
        while !text.count.isMultiple(of: blockCount) { text.append(UInt8(ascii: " ")) }
        var header = ByteWriter()
        let secret = generation.map { month.secret.bound(toGeneration: $0.secret) } ?? month.secret
        header.u64(generation == nil ? month.id : month.id | generationFlag)
        header.raw(salt)
        header.u64((user?.id ?? 0) ^ mask(secret, salt))
        if let generation { header.u64(generation.id) }
        let sealed = Cipher.sealGCM(
            key: entryKey(secret, user?.secret, salt),
            nonce: nonce,
            aad: header.bytes + kind.rawValue.utf8,
            text
        )
        return SealedPart(kind: kind, bytes: header.bytes + sealed)
    }

    /// Returns the mask for the user key's ID. An unmasked ID would link a user's entries
    /// permanently.
    private static func mask(_ month: SecretKey, _ salt: [UInt8]) -> UInt64 {
        Cipher.hmacSHA256(key: month, [0] + salt).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func entryKey(
        _ month: SecretKey,
        _ user: SecretKey?,
        _ salt: [UInt8]
    ) -> [UInt8] {
        let own = user.map {
            Cipher.hmacSHA256(key: $0, KeyDerivationLabel.auditUserKey.bytes + salt)
        }
        return Cipher.hmacSHA256(key: month, [1] + salt + (own ?? []))
    }

    /// Derives the per-entry key. Returns nil if one of the required keys was destroyed.
    package func entryKey(by key: (UInt64) -> SecretKey?) -> [UInt8]? {
        derivedKey(by: key)?.entryKey
    }

    /// Returns the result of `entryKey(by:)` together with the ID of the part's user key.
    package func derivedKey(by key: (UInt64) -> SecretKey?) -> DerivedKey? {
        var reader = ByteReader(bytes)
        guard let id = try? reader.u64(), let salt = try? Array(reader.raw(Self.saltCount)),
            let masked = try? reader.u64(), var month = key(id & ~Self.generationFlag)
        else { return nil }
        if hasGeneration {
            guard let id = try? reader.u64(), let generation = key(id) else { return nil }
            month = month.bound(toGeneration: generation)
        }
        let user = masked ^ Self.mask(month, salt)
        guard user != 0 else { return (Self.entryKey(month, nil, salt), 0) }
        return key(user).map { (Self.entryKey(month, $0, salt), user) }
    }

    package func open(with entryKey: [UInt8]) -> [AuditDetail]? {
        guard entryKey.count == Cipher.keyCount, bytes.count > headerCount else { return nil }
        let text = try? Cipher.openGCM(
            key: entryKey,
            nonce: Self.nonce,
            aad: Array(bytes[..<headerCount]) + kind.rawValue.utf8,
            bytes[headerCount...]
        )
        return text.flatMap { try? JSONDocument(parsing: $0).root.details }
    }
}

extension AuditEntry {
    /// The placeholder for data that can no longer be decrypted.
    package static let erased = "(erased)"

    /// Returns the concatenated per-entry keys of all parts, with zeros for each part whose keys
    /// were destroyed.
    package func entryKeys(by key: (UInt64) -> SecretKey?) -> [UInt8] {
        sealed.flatMap { $0.entryKey(by: key) ?? Digest.zero.bytes }
    }

    /// Returns the decrypted details, followed by the unencrypted ones.
    ///
    /// - Parameter entryKeys: The per-entry keys, or nil if the caller has none.
    package func decryptedDetails(with entryKeys: [UInt8]?) -> [AuditDetail] {
        sealed.enumerated().flatMap { index, part -> [AuditDetail] in
            guard let entryKeys else { return [AuditDetail(part.kind.rawValue, "(encrypted)")] }
            let entryKey = entryKeys.dropFirst(index * Cipher.keyCount).prefix(Cipher.keyCount)
            return part.open(with: Array(entryKey)) ?? [
                AuditDetail(part.kind.rawValue, Self.erased)
            ]
        } + details
    }
}
