import Encryption
import MatrixModel
package import Primitives

/// Sets a new password, which ends all that was confirmed by the old one, and logs other devices out where
/// asked.
package struct ChangePassword: CommandPayload {
    package var userID: String
    /// An encoded Argon2id hash; sealed by the leader.
    package var passwordHash: String
    package var logsOutOthers: Bool
    /// The device that stays; nil for none.
    package var keeping: String?
    /// The password is the same, and only hashed as passwords are today.
    package var isRenewal: Bool
    package init(
        userID: String,
        passwordHash: String,
        logsOutOthers: Bool,
        keeping: String?,
        isRenewal: Bool = false
    ) {
        self.userID = userID
        self.passwordHash = passwordHash
        self.logsOutOthers = logsOutOthers
        self.keeping = keeping
        self.isRenewal = isRenewal
    }

    package static var kind: UInt8 { 21 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(passwordHash)
        writer.bool(logsOutOthers)
        writer.optional(keeping)
        writer.bool(isRenewal)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        try self.init(from: &reader, version: 1)
        isRenewal = try reader.bool()
    }

    package init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.string()
        logsOutOthers = try reader.bool()
        keeping = try reader.optionalString()
        isRenewal = false
    }

    package var scopes: [String] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let changed = CredentialsChanged(
                userID: userID,
                sealedCredentials: decider.seal(
                    Array(passwordHash.utf8),
                    .credentials(userID),
                    key
                ),
                passwordVersion: try decider.passwordVersion(of: userID) + (isRenewal ? 0 : 1)
            )
            var facts: [Fact] = [.credentialsChanged(changed)]
            if logsOutOthers {
                let others = try decider.rows.loggedIn(userID).map(\.deviceID).filter {
                    keeping?.sameBytes(as: $0) != true
                }
                facts += try decider.remove(others, of: userID)
            }
            return .append(facts, .done)
        }
    }
}
