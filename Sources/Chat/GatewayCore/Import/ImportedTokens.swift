package import Encryption
package import Homeserver
import MatrixModel
package import Primitives
import Queries
import Synchronization

/// A translator from the tokens of the server that was imported to tokens of this server.
///
/// - SeeAlso: `Specs/Formats/AccessToken.md`.
package final class ImportedTokens: Sendable {
    private let reading: ReadService
    /// The tokens that were found. Their number is limited by the import, and they never change.
    private let cache = Mutex<[Digest: String]>([:])

    init(_ reading: ReadService) { self.reading = reading }

    /// Returns the fact that makes a foreign token stand for `token`.
    ///
    /// - Parameter digest: The SHA-256 digest of the foreign token.
    /// - Parameter nonce: 12 fresh random bytes.
    package static func translation(
        of digest: Digest,
        to token: String,
        until expiry: WallTime,
        nonce: [UInt8]
    ) -> TokenImported {
        var writer = ByteWriter(reserving: 128)
        writer.string(token)
        writer.varint(expiry)
        let (name, key) = keys(of: digest)
        let sealed = Cipher.sealWithNonce(key: key, nonce: nonce, aad: [], writer.bytes)
        return TokenImported(name: name, translation: sealed)
    }

    /// Returns the translation of a token from the local replica, or nil if it was not imported.
    /// An access token contains its expiry too, but the caller must check that of a refresh token.
    package func lookUp(_ foreign: String) throws -> (token: String, expiry: WallTime)? {
        let digest = Digest(of: Array(foreign.utf8))
        let (name, key) = Self.keys(of: digest)
        guard let sealed = try reading.importedToken(name) else { return nil }
        var reader = ByteReader(try Cipher.openWithNonce(key: key, aad: [], sealed[...]))
        let token: String = try reader.string()
        cache.withLock { $0[digest] = token }
        return (token, try reader.wallTime())
    }

    /// Returns a translation that `lookUp` has found before, without reading the store.
    func cached(_ foreign: String) -> String? {
        let digest = Digest(of: Array(foreign.utf8))
        return cache.withLock { $0[digest] }
    }

    private static func keys(of digest: Digest) -> (name: [UInt8], key: SecretKey) {
        let parent = SecretKey(digest.bytes)
        return (
            parent.expanded(for: .importedTokenName).exposedBytes,
            parent.expanded(for: .importedTokenKey)
        )
    }
}
