package import Commands
import Encryption
package import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Queries

/// The hash of a self-contained credential, such as a cookie or a link.
///
/// Anyone who has the server keys can encrypt such a credential. The server therefore accepts it
/// only if it stored this hash when it issued the credential.
package struct CredentialHash: Sendable {
    fileprivate let kind: CredentialKind
    fileprivate let userID: UserID
    /// The hash as it is stored.
    package let bytes: [UInt8]

    /// Hashes a credential.
    ///
    /// - Parameter content: Every claim of the credential, and a random value that the server does
    ///   not store. The text of an encrypted token contains both.
    package init(_ kind: CredentialKind, of userID: UserID, _ content: some Sequence<UInt8>) {
        self.kind = kind
        self.userID = userID
        bytes = Cipher.sha256(Array(content))
    }
}

/// The stored hashes of self-contained credentials.
package struct IssuedCredentials: Sendable {
    private let commands: CommandClient

    package init(_ commands: CommandClient) {
        self.commands = commands
    }

    /// Stores the hash of a credential. Call this before sending the credential to its holder.
    package func recordIssue(of hash: CredentialHash, until end: WallTime) async throws {
        guard try !contains(hash, in: commands.reading.localView()) else { return }
        let name = ExpiringName(hash.bytes, until: end)
        let command = RecordCredential(hash.kind, of: hash.userID, hash: name)
        let partition = commands.node.partition(of: hash.userID)
        // The action that issues the credential has its own audit entry.
        _ = try await AuditScope.recording(nil) {
            try await commands.perform(.recordCredential(command), in: partition)
        }
    }

    /// Returns whether the cluster issued an unexpired credential with this hash. The caller must
    /// still check whether the credential has been used or revoked.
    package func hasIssued(_ hash: CredentialHash) async throws -> Bool {
        try await hasIssued(anyOf: [hash])
    }

    /// Returns whether `hasIssued(_:)` is true for one of the hashes.
    package func hasIssued(anyOf hashes: [CredentialHash]) async throws -> Bool {
        func isStored(in view: ReadView) throws -> Bool {
            try hashes.contains { try contains($0, in: view) }
        }
        if try isStored(in: commands.reading.localView()) { return true }
        // Another node may have just issued the credential.
        return try isStored(in: await commands.reading.latest(hashes.map(\.userID)))
    }

    func contains(_ hash: CredentialHash, in view: ReadView) throws -> Bool {
        try view.credentialHashes(hash.kind, of: hash.userID).unexpired(at: commands.time)
            .contains(hash.bytes)
    }
}
