package import Encryption
package import MatrixModel
import Primitives

/// Whom a passkey is asked of: somebody whose password was right, in one browser.
package struct PasskeyHolder: Sendable, Hashable {
    /// Of the secret in the browser's cookie.
    package let browser: Digest
    package let userID: UserID
    /// Of the account: what was asked before it rose is void.
    package let generation: UInt64

    package init(_ userID: UserID, generation: UInt64, in browser: Digest) {
        self.userID = userID
        self.generation = generation
        self.browser = browser
    }
}

/// What a passkey signs, in the standard's words a challenge. The browser carries it, sealed, and no server keeps it
/// before it is answered: then its name is recorded for as long as it would have held.
struct PasskeyQuestion: Hashable {
    /// Milliseconds: as long as browsers wait for a passkey.
    static let lifetime: UInt64 = 5 * 60 * 1_000

    enum Purpose: UInt8 {
        case add = 1
        case prove = 2
    }

    let purpose: Purpose
    let holder: PasskeyHolder

    func sealed(by notes: SealedNotes, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 96)
        writer.u8(purpose.rawValue)
        writer.raw(holder.browser.bytes)
        writer.string(holder.userID)
        writer.varint(holder.generation)
        return notes.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    /// Until when this very question holds, as which it was put; nil for any other.
    func end(of text: String, by notes: SealedNotes, now: WallTime) -> WallTime? {
        guard let note = notes.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let purpose = try? Purpose(rawValue: reader.u8()), purpose == self.purpose,
            let browser = try? reader.raw(Digest.count), Digest(browser) == holder.browser,
            let userID: UserID = try? reader.string(), userID == holder.userID,
            let generation = try? reader.varint(), generation == holder.generation,
            reader.isAtEnd
        else { return nil }
        return note.endsAt
    }
}
