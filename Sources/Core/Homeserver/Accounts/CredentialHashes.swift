package import MatrixModel
package import Primitives
import Projections

/// The kinds of self-contained credentials whose hashes the server stores. Each kind has its own
/// list, so that a caller who knows only the password cannot displace a session. The raw values are
/// stored.
package enum CredentialKind: UInt8, Sendable, CaseIterable {
    case loginForm = 1
    case browserSession = 2
    case consoleSession = 3
    case authorizationCode = 4
    case accountLink = 5
    /// A lock or a new email address deletes the hashes of this kind.
    case resetLink = 12
    case cliConfirmation = 6
    case agentToken = 7
    case holdExport = 8
    case delayID = 9
}

extension StateKeys {
    func credentialHashes(_ kind: CredentialKind, _ user: UserID) -> RowKey<ExpiringNamesRow> {
        RowKey(key(.credentialHashes).raw([kind.rawValue]).last(user))
    }
}

extension StateReader {
    /// Returns the hashes of a user's credentials, oldest first. Some may have expired.
    package func credentialHashes(_ kind: CredentialKind, of user: UserID) throws -> [ExpiringName]
    {
        try self[keys.credentialHashes(kind, user)]?.names ?? []
    }

    /// Returns whether a device has ever logged in to an account, or a browser session is on record.
    package func hasSignedIn(_ user: UserID, _ account: AccountRow) throws -> Bool {
        guard account.networks.isEmpty, try devices(user).isEmpty else { return true }
        return try !credentialHashes(.browserSession, of: user).isEmpty
    }
}

extension CredentialHashesSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.credentialHashes(credential, userID), ExpiringNamesRow(hashes))
    }
}

extension RecordCredential {
    /// The maximum number of hashes of one kind for one user. A further hash replaces the oldest.
    package static let perKindMax = 100

    package var scopes: [ByteString] { [ByteString(userID)] }
    /// An administrator must be able to log in to free disk space.
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.account(userID)?.isDeactivated != true else {
            return .rejected(MatrixError(.userDeactivated, "This account has been deactivated"))
        }
        var kept = try decider.rows.credentialHashes(credential, of: userID)
            .unexpired(at: context.now).filter { $0.name != hash.name }
        if credential == .agentToken {
            // The tokens of revoked grants must not displace that of an older grant. A token has
            // the expiry time of its grant.
            let ends = try decider.rows.agentGrants(of: userID).map(\.validity.expiresAt)
            kept.removeAll { !ends.contains($0.expiresAt) }
        }
        let hashes = Array((kept + [hash]).suffix(Self.perKindMax))
        let fact = CredentialHashesSet(credential, of: userID, hashes: hashes)
        return .append([.credentialHashesSet(fact)], .done)
    }
}

extension CredentialKind {
    /// An account link can be an invitation, and ends with its timeline.
    var impliesAccount: Bool { self != .accountLink }

    /// Returns the user in the key of a row of hashes, if the credential implies an account.
    static func impliedAccount(inKey key: inout KeyParser) -> UserID? {
        let kind = key.raw(1).flatMap { CredentialKind(rawValue: $0[0]) }
        return kind?.impliesAccount == true ? key.last(as: UserID.self) : nil
    }
}
