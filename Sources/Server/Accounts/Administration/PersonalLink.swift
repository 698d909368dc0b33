import Encryption
package import Identity
package import MatrixModel
package import Primitives

/// A link for one person: to begin with an account, or to get back into theirs. It names them, so it works once: then
/// the account is there, or has another password.
package struct PersonalLink: Sendable, Hashable {
    package enum Kind: UInt8, Sendable {
        case invitation = 1
        case rescue = 2
    }

    package let kind: Kind
    package let userID: UserID
    package let isAdministrator: Bool
    /// Of who is rescued.
    package let passwordVersion: UInt64
    /// Who made it from their desk: it works as long as they could make it again.
    package let maker: UserID?
    /// The maker's `Factors.revocationCount`. Recovering the maker's account revokes the link.
    package var makerRevocations: UInt64 = 0

    package func sealed(by notes: SealedNotes, until end: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 128)
        writer.u8(kind.rawValue)
        writer.string(userID)
        writer.bool(isAdministrator)
        writer.varint(passwordVersion)
        if let maker {
            writer.string(maker)
            writer.varint(makerRevocations)
        }
        return notes.seal(writer.bytes, until: end, nonce: nonce)
    }

    /// Nil for what is none of ours, and for what is over.
    package static func open(_ text: String, by notes: SealedNotes, now: WallTime) -> Self? {
        guard let note = notes.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let number = try? reader.u8(), let kind = Kind(rawValue: number),
            let userID: UserID = try? reader.string(), let isAdministrator = try? reader.bool(),
            let version = try? reader.varint()
        else { return nil }
        return Self(
            kind: kind,
            userID: userID,
            isAdministrator: isAdministrator,
            passwordVersion: version,
            maker: try? reader.string(),
            makerRevocations: (try? reader.varint()) ?? 0
        )
    }
}
