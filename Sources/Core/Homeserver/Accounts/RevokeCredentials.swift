import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A command that revokes an account's credentials in one log entry. The recovery of a
/// compromised account uses this command.
///
/// The command always revokes:
///
/// - devices with their access tokens, refresh tokens and pushers, including the dehydrated device;
/// - app passwords and OpenID tokens;
/// - pending delayed events, because a delay ID can send its event without an access token;
/// - service tokens, and invitation and recovery links, that the account created;
/// - everything that is bound to the account's `passwordVersion`: browser sessions, CLI logins,
///   login tokens, authorization codes, pending confirmations, recovery links and agents' grants.
///
/// A new kind of credential must be revoked here or be bound to `passwordVersion`.
package struct RevokeCredentials: UserCommand {
    package var userID: UserID
    /// An encoded Argon2id hash to set as the password. An empty string removes the password, and nil
    /// keeps it.
    package var passwordHash: String?
    /// The device that stays logged in.
    package var retainedDevice: DeviceID?
    /// Whether to also remove second factors, recovery codes, and the provider links and the email
    /// address that the user added, and to block every address that the account has had. Only
    /// administrators may set this.
    package var resetsFactors: Bool

    package init(
        userID: UserID,
        passwordHash: String? = nil,
        retainedDevice: DeviceID? = nil,
        resetsFactors: Bool = false
    ) {
        self.userID = userID
        self.passwordHash = passwordHash
        self.retainedDevice = retainedDevice
        self.resetsFactors = resetsFactors
    }

    package static var kind: UInt8 { 62 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.optional(passwordHash)
        writer.optional(retainedDevice)
        writer.bool(resetsFactors)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.optionalString()
        retainedDevice = try reader.optionalString()
        resetsFactors = try reader.bool()
    }

    package var scopes: [ByteString] {
        MembershipRow.scopes(ofDevicesOf: userID) + [
            SetPusher.scope(of: userID), IssueOpenIDToken.scope,
        ]
    }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withFactors(of: userID, replacesLost: resetsFactors) { decider, key, factors in
            var facts: [Fact]
            if let passwordHash {
                facts = [try decider.setPassword(passwordHash, of: userID, key)]
            } else {
                facts = try decider.invalidateConfirmations(of: userID)
            }
            facts.append(decider.store(factorsRemaining(of: factors), of: userID, key))

            let rows = decider.rows
            if resetsFactors, var email = try rows[rows.keys.email(userID)],
                try email.isChosenByUser || !setsFirstPassword(in: decider, key, factors)
            {
                if email.isChosenByUser { email.removeAddress() }
                email.history.blockAll()
                facts.append(.emailSet(EmailSet(userID: userID, row: email)))
            }
            let devices = try rows.devices(userID).map(\.deviceID).filter { $0 != retainedDevice }
            facts += try decider.remove(devices, of: userID)
            // A pusher that remained would become active again if its device ID were reused.
            for (id, pusher) in try rows.allPushers(of: userID)
            where pusher.deviceID != retainedDevice {
                facts.append(.pusherSet(PusherSet(userID: userID, id: id)))
            }
            if try !rows.openIDTokens(of: userID).isEmpty {
                facts.append(.openIDTokensSet(OpenIDTokensSet(userID: userID, tokens: [])))
            }
            // `remove` has already cancelled the events of the removed devices.
            facts += try decider.cancelDelayedEvents(of: userID) { id in
                !devices.contains { $0 == id }
            }
            return .append(facts, .done)
        }
    }

    /// Returns whether the command gives an unused account its password, which is no recovery.
    private func setsFirstPassword(
        in decider: Decider,
        _ key: UserKey,
        _ factors: Factors
    ) throws -> Bool {
        guard passwordHash?.isEmpty == false, !factors.requiresSecondFactor,
            let account = try decider.rows.account(userID),
            try !decider.rows.hasSignedIn(userID, account)
        else { return false }
        return decider.decrypt(account.encryptedCredentials, .credentials(userID), key) == []
    }

    private func factorsRemaining(of factors: Factors) -> Factors {
        // A reset starts from an empty value, so it also removes factor types that are added later.
        var remaining = resetsFactors ? Factors() : factors
        if resetsFactors {
            remaining.identities = factors.identities.filter { !factors.userLinks.contains($0) }
            remaining.identityStatuses = remaining.identities.compactMap(factors.status)
        }
        remaining.appPasswords = []
        remaining.approvals = []
        remaining.revocationCount = factors.revocationCount + 1
        return remaining
    }
}
