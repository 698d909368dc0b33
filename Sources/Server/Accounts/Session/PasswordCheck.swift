package import GatewayCore
import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Primitives
package import Reading

extension GatewaySettings {
    package func checkPasswordSize(_ password: String) throws(MatrixError) {
        guard password.utf8.count <= passwordBytesMax else {
            throw .invalidParam("The password must not be longer than \(passwordBytesMax) bytes")
        }
    }

    /// A password for a new account or a change.
    package func checkNewPassword(_ password: String) throws(MatrixError) {
        try checkPasswordSize(password)
        guard password.count >= passwordCharactersMin else {
            throw MatrixError(
                .weakPassword,
                "The password must be at least \(passwordCharactersMin) characters long"
            )
        }
        guard !CommonPasswords.contains(password) else {
            throw MatrixError(
                .weakPassword,
                "This password is one of the 10,000 most common passwords. Choose a stronger password, "
                    + "such as four unrelated words."
            )
        }
    }
}

extension AccountCall {
    /// The account of this name, if the password is its own.
    /// - Parameter suffices: false where a right one is answered as a wrong one.
    package func ownAccount(
        named name: String,
        password: String,
        where suffices: (AccountView) throws -> Bool
    ) async throws -> AccountView {
        try settings.checkPasswordSize(password)
        guard let user = localUser(name) else {
            // As slow as a wrong password: who asks learns nothing.
            _ = try await accounts.passwords.check(password, against: nil, from: site)
            throw MatrixError.wrongPassword
        }
        // By account and network: nobody locks somebody else out of their own account.
        try gateway.limit(.loginPerAccount, guesser(of: ByteString(user)))
        return try await checkPassword(password, of: user, where: suffices)
    }

    /// The account, if the password is its own. Takes equally long for everybody, so that the time does
    /// not tell who exists.
    @discardableResult
    func checkPassword(
        _ password: String,
        of user: UserID,
        where suffices: (AccountView) throws -> Bool = { _ in true }
    ) async throws -> AccountView {
        let account = try await gateway.account(user)
        // Counted before the hash, so that many guesses at once are no more than one by one, and
        // given back to whoever was right.
        let guess = try guess(at: ByteString(user), account)
        try gateway.take(guess)
        // What is no hash is seen at once: an account that others open takes as long as one that is not there.
        let stored = try account.flatMap { try $0.hasPassword ? $0.passwordHash() : nil }
        let verdict = try await accounts.passwords.check(password, against: stored, from: site)
        // Of a deactivated account nobody's password is right: its credentials went with it.
        guard let account, case .right(let isStale) = verdict, try suffices(account) else {
            throw MatrixError.wrongPassword
        }
        gateway.giveBack(guess)
        // Where that fails, there will be a next time.
        if isStale { try? await renewHash(of: password, account) }
        return account
    }

    /// Hashes a password as passwords are hashed today.
    private func renewHash(of password: String, _ account: AccountView) async throws {
        let renewal = ChangePassword(
            userID: account.userID,
            passwordHash: try await accounts.passwords.hash(password, from: site),
            isRenewal: true
        )
        try await perform(.changePassword(renewal), confirmedBy: account)
    }

    /// Whose guesses at an account are counted together.
    package func guesser(of user: ByteString) -> ByteString {
        "\(user) \(request.remoteAddress.household)"
    }

    /// Whose passwords take turns with those of others.
    package var site: String { request.remoteAddress.site.description }

    /// Where the request comes from, as the rows of accounts name it.
    package var network: UInt64 {
        accounts.networks.name(of: request.remoteAddress.household.description)
    }

    /// What one guess is counted by: the network that it comes from, so that nobody keeps others out; and
    /// all networks together that the account never logged in from, so that nobody gets more guesses by
    /// coming from everywhere.
    package func guess(at user: ByteString, _ account: AccountView?) throws -> [Gateway.Cost] {
        let own = Gateway.Cost(.failedLogin, guesser(of: user))
        if let account, try isAtHome(account) { return [own] }
        return [own, Gateway.Cost(.strangerLogin, user), Gateway.Cost(.strangerLoginsPerDay, user)]
    }

    /// What a guess at a second factor is counted by. Whoever comes that far knows the password, and may well sit in
    /// the person's own network: so there is a count for each day there, too. One for all of them: whoever has a
    /// device makes any network the person's own.
    package func codeGuess(at account: AccountView) throws -> [Gateway.Cost] {
        let name: ByteString = "second factor of \(account.userID)"
        let costs = try guess(at: name, account)
        let isCounted = costs.contains { $0.kind == .strangerLoginsPerDay }
        return costs
            + (isCounted
                ? [] : [Gateway.Cost(.strangerLoginsPerDay, ByteString("\(name) at home"))])
    }

    /// Whether the account is or was logged in where the request comes from.
    private func isAtHome(_ account: AccountView) throws -> Bool {
        if authenticated?.session.userID == account.userID { return true }
        if account.networks.contains(network) { return true }
        let here = request.remoteAddress.household
        return try account.deviceIDs().contains { device in
            gateway.lastSeen[account.userID, device].flatMap { IPAddress($0.address) }?.household
                == here
        }
    }
}

extension AccountCall {
    /// Counts it for the record where `proof` is refused.
    /// - Parameter name: as it was typed. It is left out where nobody has it: it may be a password.
    package func countingFailure<Value>(
        of name: String,
        _ proof: () async throws -> Value
    ) async throws -> Value {
        do {
            return try await proof()
        } catch let refusal as MatrixError where [401, 403, 429].contains(refusal.status) {
            var user = localUser(name)
            if let typed = user, (try? gateway.reading.keyID(of: typed)) == nil { user = nil }
            let source = FailedLogins.Source(
                time: time.subtracting(milliseconds: time.milliseconds % CountFailures.minute),
                user: user,
                network: request.remoteAddress.site.description
            )
            gateway.countFailedLogin(from: source)
            throw refusal
        }
    }
}

extension Command.Action {
    /// The command for a password change that the account's own user makes.
    ///
    /// - Parameters:
    ///   - revoking: False if the user opted out of logging out other devices.
    ///   - device: The calling device, which stays logged in.
    package static func passwordChange(
        of user: UserID,
        to hash: String,
        revoking: Bool,
        keeping device: DeviceID? = nil
    ) -> Self {
        revoking
            ? .revokeCredentials(
                RevokeCredentials(userID: user, passwordHash: hash, keptDevice: device)
            )
            : .changePassword(ChangePassword(userID: user, passwordHash: hash))
    }
}
