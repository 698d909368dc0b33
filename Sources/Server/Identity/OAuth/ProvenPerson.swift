package import Encryption
package import MatrixModel
package import Primitives

/// Somebody who has shown that an account is theirs.
package struct ProvenPerson: Sendable, Hashable {
    package let userID: UserID
    /// Of the account when they did: what was shown is void once that is another one.
    package let passwordVersion: UInt64
    package let provenAt: WallTime
    /// They showed a second factor as well, here or where they come from.
    package var hasSecondFactor: Bool

    package init(
        userID: UserID,
        passwordVersion: UInt64,
        provenAt: WallTime,
        hasSecondFactor: Bool = false
    ) {
        self.userID = userID
        self.passwordVersion = passwordVersion
        self.provenAt = provenAt
        self.hasSecondFactor = hasSecondFactor
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(passwordVersion)
        writer.varint(provenAt)
        writer.bool(hasSecondFactor)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordVersion = try reader.varint()
        provenAt = try reader.wallTime()
        hasSecondFactor = try reader.bool()
    }

    // MARK: In a browser that is logged in

    /// - Parameter browser: of the secret that this browser has beside it.
    package func sealed(
        in browser: Digest,
        until end: WallTime,
        by notes: SealedNotes,
        nonce: [UInt8]
    ) -> String {
        var writer = ByteWriter(reserving: 128)
        writer.raw(browser.bytes)
        encode(into: &writer)
        return notes.seal(writer.bytes, until: end, nonce: nonce)
    }

    /// Nil for another browser's, and for what is over.
    package static func open(
        _ text: String,
        in browser: Digest,
        by notes: SealedNotes,
        now: WallTime
    ) -> Self? {
        guard let note = notes.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let owner = try? reader.raw(Digest.count), Digest(owner) == browser else {
            return nil
        }
        return try? Self(from: &reader)
    }
}
