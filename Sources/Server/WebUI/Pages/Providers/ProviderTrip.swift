import Encryption
import Identity
import Primitives
import Providers

/// What a browser takes to a provider and brings back, as `state`: the page's login, and what the answer is checked by.
struct ProviderTrip: Sendable {
    let login: OpenIDLogin
    /// The login on our pages, sealed by itself: no other one goes on with this answer.
    let page: String
    /// They are logged in, and want to log in like this as well.
    let links: Bool

    func sealed(by notes: SealedNotes, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 128)
        writer.raw(Digest(of: Array(page.utf8)).bytes)
        writer.bool(links)
        login.encode(into: &writer)
        return notes.seal(
            writer.bytes,
            until: now.adding(milliseconds: PageLogin.lifetime),
            nonce: nonce
        ) + "." + page
    }

    /// Nil for what these servers did not write, and for what is over.
    static func open(_ text: String, by notes: SealedNotes, now: WallTime) -> Self? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, let note = notes.open(parts[0].utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let page = try? reader.raw(Digest.count),
            Digest(page) == Digest(of: Array(parts[1].utf8)), let links = try? reader.bool(),
            let login = try? OpenIDLogin(from: &reader)
        else { return nil }
        return Self(login: login, page: String(parts[1]), links: links)
    }
}
