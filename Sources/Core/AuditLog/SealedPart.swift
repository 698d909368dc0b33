package import Encryption
import MatrixModel
import Primitives

/// What a line says of somebody, under a month's key and perhaps their own: it is gone with either, and the line's
/// hash stays what it was. Each part has an *opener*, a key that opens nothing else.
package struct SealedPart: Hashable, Sendable {
    package enum Kind: String, Sendable {
        /// Who did it, and who approved.
        case actor = "actor"
        /// From where, and with which device.
        case address = "address"
        /// Whom or what it was about.
        case subject = "subject"
    }

    package typealias Key = (id: UInt64, secret: SecretKey)

    package static let saltCount = 16
    private static let detailsMax = 8
    private static let headerCount = 8 + saltCount + 8
    /// Lengths tell little of names.
    private static let blockCount = 48
    private static let nonce = [UInt8](repeating: 0, count: Cipher.nonceCount)

    package let kind: Kind
    /// None where a key was gone before the line was written.
    let bytes: [UInt8]

    package static func erased(_ kind: Kind) -> SealedPart { SealedPart(kind: kind, bytes: []) }

    package static func sealing(
        _ details: [AuditDetail],
        as kind: Kind,
        month: Key,
        person: Key?,
        salt: [UInt8]
    ) -> SealedPart {
        precondition(salt.count == saltCount, "a part's salt has 16 bytes")
        var json = JSONWriter()
        json.object { $0.members(details.prefix(detailsMax)) }
        var text = json.finish()
        while !text.count.isMultiple(of: blockCount) { text.append(UInt8(ascii: " ")) }
        var header = ByteWriter()
        header.u64(month.id)
        header.raw(salt)
        header.u64((person?.id ?? 0) ^ mask(month.secret, salt))
        let sealed = Cipher.sealGCM(
            key: opener(month.secret, person?.secret, salt),
            nonce: nonce,
            aad: header.bytes + kind.rawValue.utf8,
            text
        )
        return SealedPart(kind: kind, bytes: header.bytes + sealed)
    }

    /// The ID of somebody's key would tie their lines together for ever.
    private static func mask(_ month: SecretKey, _ salt: [UInt8]) -> UInt64 {
        Cipher.hmacSHA256(key: month, [0] + salt).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func opener(
        _ month: SecretKey,
        _ person: SecretKey?,
        _ salt: [UInt8]
    ) -> [UInt8] {
        let own = person.map {
            Cipher.hmacSHA256(key: $0, KeyDerivationLabel.auditUserKey.bytes + salt)
        }
        return Cipher.hmacSHA256(key: month, [1] + salt + (own ?? []))
    }

    /// Nil where one of its keys is gone.
    package func opener(by key: (UInt64) -> SecretKey?) -> [UInt8]? {
        var reader = ByteReader(bytes)
        guard let id = try? reader.u64(), let salt = try? Array(reader.raw(Self.saltCount)),
            let masked = try? reader.u64(), let month = key(id)
        else { return nil }
        let person = masked ^ Self.mask(month, salt)
        guard person != 0 else { return Self.opener(month, nil, salt) }
        return key(person).map { Self.opener(month, $0, salt) }
    }

    package func open(with opener: [UInt8]) -> [AuditDetail]? {
        guard opener.count == Cipher.keyCount, bytes.count > Self.headerCount else { return nil }
        let text = try? Cipher.openGCM(
            key: opener,
            nonce: Self.nonce,
            aad: Array(bytes[..<Self.headerCount]) + kind.rawValue.utf8,
            bytes[Self.headerCount...]
        )
        return text.flatMap { try? JSONDocument(parsing: $0).root.details }
    }
}

extension AuditLine {
    /// In the place of what cannot be read any more.
    package static let erased = "(erased)"

    /// One behind the other, zeros for each part whose keys are gone.
    package func openers(by key: (UInt64) -> SecretKey?) -> [UInt8] {
        sealed.flatMap { $0.opener(by: key) ?? Digest.zero.bytes }
    }

    /// All that it says beside time, action and outcome.
    /// - Parameter openers: nil for who has none.
    package func opened(with openers: [UInt8]?) -> [AuditDetail] {
        sealed.enumerated().flatMap { place, part -> [AuditDetail] in
            guard let openers else { return [AuditDetail(part.kind.rawValue, "(encrypted)")] }
            let opener = openers.dropFirst(place * Cipher.keyCount).prefix(Cipher.keyCount)
            return part.open(with: Array(opener)) ?? [AuditDetail(part.kind.rawValue, Self.erased)]
        } + details
    }
}
