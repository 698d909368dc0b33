import Encryption
import MatrixModel
package import Primitives

/// What a client gets tokens for, once. It says itself for whom and for which request it was given out, so that
/// nothing is kept before it is used (`SpendCode`).
package struct AuthorizationCode: Sendable, Hashable {
    /// Milliseconds. The app opens at once, and may have to be unlocked.
    package static let lifetime: UInt64 = 300_000
    package static let idCount = 16
    static let prefix = "wac_"

    /// Names it among those of its user.
    package let id: [UInt8]
    package let expiresAt: WallTime
    package let person: ProvenPerson
    package let clientName: String
    package let request: AuthorizationRequest

    /// - Parameter id: fresh random bytes.
    package init(
        id: [UInt8],
        for request: AuthorizationRequest,
        of clientName: String,
        _ person: ProvenPerson,
        now: WallTime
    ) {
        precondition(id.count == Self.idCount, "a code's name is as long as all others")
        self.id = id
        expiresAt = now.adding(milliseconds: Self.lifetime)
        self.person = person
        self.clientName = clientName
        self.request = request
    }

    /// Whether it was given out to whoever brings it.
    package func isFor(client: String, redirect: String, verifier: String) -> Bool {
        // PKCE: who saw the code in the browser's history does not know this.
        (43...128).contains(verifier.utf8.count)
            && Cipher.constantTimeEquals(
                Cipher.sha256(Array(verifier.utf8)),
                request.challenge.bytes
            ) && Digest(of: Array(client.utf8)) == request.client
            && redirect == request.redirect.text
    }

    private init(_ note: SealedNotes.Note) throws {
        var reader = ByteReader(note.content)
        id = Array(try reader.raw(Self.idCount))
        expiresAt = note.endsAt
        person = try ProvenPerson(from: &reader)
        clientName = try reader.string()
        request = try AuthorizationRequest(from: &reader)
        try reader.expectEnd()
    }

    package func sealed(by notes: SealedNotes, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 512)
        writer.raw(id)
        person.encode(into: &writer)
        writer.string(clientName)
        request.encode(into: &writer)
        return Self.prefix + notes.seal(writer.bytes, until: expiresAt, nonce: nonce)
    }

    /// Nil for what these servers did not give out, and for what is over.
    package static func open(_ text: String, by notes: SealedNotes, now: WallTime) -> Self? {
        guard text.hasPrefix(prefix) else { return nil }
        return notes.open(text.utf8.dropFirst(prefix.utf8.count), now: now).flatMap {
            try? Self($0)
        }
    }
}
