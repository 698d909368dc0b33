import Encryption
import MatrixModel

/// What one account may have.
package struct AccountLimits: Sendable, Hashable {
    package var devices = 50
    package var filters = 100
    /// Bytes of all files that one user has uploaded.
    package var mediaBytes: UInt64 = 10 << 30
    package init() {}
}

extension Decider {
    mutating func seal(_ bytes: [UInt8], _ binding: ItemBinding, _ key: UserKey) -> [UInt8] {
        ItemSealer.seal(
            bytes,
            for: binding,
            with: key,
            salt: random.bytes(ItemSealer.saltCount)
        )
    }

    /// Begins an account under a key of its own, with what else belongs to it.
    /// - Parameters:
    ///   - passwordHash: without one, no password opens it.
    ///   - displayName: their user name, unless it is said.
    mutating func beginAccount(
        _ userID: UserID,
        passwordHash: String = "",
        isAdministrator: Bool = false,
        displayName: String? = nil,
        _ context: DecisionContext,
        with more: (inout Self, UserKey) throws -> [Fact]
    ) throws -> Decision {
        guard try rows.account(userID) == nil else {
            return .rejected(MatrixError(.userInUse, "User ID already taken"))
        }
        guard let keyID = try takeKeyID(), case .found(let key) = userKey(keyID) else {
            return .parked
        }
        let name = displayName ?? String(userID.localpart)
        let created = AccountCreated(
            userID: userID,
            keyID: keyID,
            createdAt: context.now,
            isAdministrator: isAdministrator,
            sealedCredentials: seal(Array(passwordHash.utf8), .credentials(userID), key)
        )
        let profile = ProfileSet(
            userID: userID,
            sealed: seal(Profile(displayName: name).encoded, .profile(userID), key)
        )
        let facts = [Fact.accountCreated(created), .profileSet(profile)]
        return .append(facts + (try more(&self, key)), .done)
    }

    func passwordVersion(of userID: UserID) throws -> UInt64 {
        try rows.account(userID)?.passwordVersion ?? 0
    }

    /// Voids what rests on the password as it was typed until now. The password stays.
    func confirmationsEnded(of userID: UserID) throws -> [Fact] {
        guard let account = try rows.account(userID), !account.isDeactivated else { return [] }
        let changed = CredentialsChanged(
            userID: userID,
            sealedCredentials: account.sealedCredentials,
            passwordVersion: account.passwordVersion + 1
        )
        return [.credentialsChanged(changed)]
    }

    /// Decides with the key of an account that may still do things; otherwise says why not.
    mutating func withKey(
        _ userID: UserID,
        _ body: (inout Self, UserKey) throws -> Decision
    ) throws -> Decision {
        guard let account = try rows.account(userID) else {
            return .rejected(.notFound("User not found"))
        }
        let deactivated = MatrixError(.userDeactivated, "This account has been deactivated")
        guard !account.isDeactivated else { return .rejected(deactivated) }
        switch userKey(account.keyID) {
        case .found(let key): return try body(&self, key)
        case .destroyed: return .rejected(deactivated)
        case .absent: return .parked
        case .lost: return .rejected(.keyLost("this account"))
        }
    }
}
