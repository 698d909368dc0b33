import Encryption
package import MatrixModel
package import Primitives

/// A command that sets a password without revoking devices or app passwords.
///
/// Use this command only when the user opts out of revocation, or to rehash the current password.
/// All other password changes use `RevokeCredentials` or `ResetPassword`.
package struct ChangePassword: UserCommand {
    package var userID: UserID
    /// An encoded Argon2id hash. The leader encrypts it.
    package var passwordHash: String
    /// Whether the password is unchanged and only its hash parameters are new. Otherwise the command
    /// increments `passwordVersion`, which ends browser sessions and pending confirmations.
    package var isRehash: Bool

    package init(userID: UserID, passwordHash: String, isRehash: Bool = false) {
        self.userID = userID
        self.passwordHash = passwordHash
        self.isRehash = isRehash
    }

    package static var kind: UInt8 { 21 }
    /// Versions 1 and 2 could also remove devices, and are refused.
    package static var version: UInt8 { 3 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(passwordHash)
        writer.bool(isRehash)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.string()
        isRehash = try reader.bool()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let fact = try decider.setPassword(passwordHash, of: userID, key, isRehash: isRehash)
            return .append([fact], .done)
        }
    }
}

extension Decider {
    /// Returns the fact that stores a password hash and, unless `isRehash` is set, increments the
    /// account's `passwordVersion`.
    mutating func setPassword(
        _ hash: String,
        of userID: UserID,
        _ key: UserKey,
        isRehash: Bool = false
    ) throws -> Fact {
        .credentialsChanged(
            CredentialsChanged(
                userID: userID,
                encryptedCredentials: encrypt(Array(hash.utf8), .credentials(userID), key),
                passwordVersion: try passwordVersion(of: userID) + (isRehash ? 0 : 1)
            )
        )
    }
}
