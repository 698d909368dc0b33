import Encryption
package import MatrixModel
package import Primitives

/// A command that replaces a forgotten password and uses up the account's reset links.
///
/// The command ends app passwords and everything that is bound to `passwordVersion`. Devices and
/// second factors remain.
package struct ResetPassword: UserCommand {
    package var userID: UserID
    /// An encoded Argon2id hash. The leader encrypts it.
    package var passwordHash: String
    /// The stored hash of the link that permits the reset.
    package var linkHash: [UInt8]

    package init(userID: UserID, passwordHash: String, linkHash: [UInt8]) {
        self.userID = userID
        self.passwordHash = passwordHash
        self.linkHash = linkHash
    }

    package static var kind: UInt8 { 206 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(passwordHash)
        writer.blob(linkHash)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.string()
        linkHash = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let links = try decider.rows.credentialHashes(.resetLink, of: userID)
        guard links.unexpired(at: context.now).contains(linkHash) else {
            return .rejected(.forbidden("The link is no longer valid. Request a new link."))
        }
        return try decider.withFactors(of: userID) { decider, key, stored in
            var factors = stored
            factors.appPasswords = []
            let password = try decider.setPassword(passwordHash, of: userID, key)
            let remaining = decider.store(factors, of: userID, key)
            let used = CredentialHashesSet(.resetLink, of: userID, hashes: [])
            return .append([password, remaining, .credentialHashesSet(used)], .done)
        }
    }
}
