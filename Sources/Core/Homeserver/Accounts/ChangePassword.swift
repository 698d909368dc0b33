import Encryption
import MatrixModel
package import Primitives

extension ChangePassword {
    /// Versions 1 and 2 could also remove devices, and are refused.
    package static var version: UInt8 { 3 }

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
