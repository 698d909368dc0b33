package import GatewayCore
import HTTPService
package import Homeserver
import Keyspace
package import MatrixModel
import Platform
package import Primitives
package import Providers
package import Reading

extension ForeignIdentity {
    package init(_ person: ForeignPerson) {
        self.init(provider: Self.directory, subject: person.subject)
    }

    package var isOfDirectory: Bool { provider == Self.directory }
}

/// Why somebody is not let in whose name and password may well be right.
package struct DirectoryProblem: RequestRefusal {
    package let reason: ProviderProblem
    /// For clients.
    package var refusal: MatrixError {
        switch reason {
        case .unavailable:
            .unavailable(
                "The LDAP server is unavailable. Try again later. Local accounts can still log in."
            )
        default:
            .forbidden(
                "You do not have an account on this server. Sign in on the server's login page or contact your server administrator."
            )
        }
    }
}

/// When somebody is refused, so that the time does not tell why.
package enum EvenTime {
    /// The next moment that is a number of whole seconds after the first.
    package static func fullSecond(since asked: MonotonicTime, now: MonotonicTime) -> MonotonicTime
    {
        asked.adding(milliseconds: (now.milliseconds(since: asked) / 1_000 + 1) * 1_000)
    }
}

/// People whom an organisation's directory knows log in with the name and the password that they have there.
extension AccountCall {
    /// The account that a name and a password open: its own password, or else those of somebody in the directory.
    /// - Parameter suffices: false where right ones are answered as wrong ones.
    package func account(
        named name: String,
        password: String,
        where suffices: (AccountView) throws -> Bool = { _ in true }
    ) async throws -> AccountView {
        guard accounts.directory != nil else {
            return try await ownAccount(named: name, password: password, where: suffices)
        }
        let asked = MonotonicTime.now
        var isOwn = false
        do throws(any Error) {
            return try await ownAccount(named: name, password: password) { account in
                isOwn = true
                return try suffices(account)
            }
        } catch let refusal as MatrixError where refusal == .wrongPassword {
            // A right password of this server's own is nothing for others to see.
            if !isOwn,
                let found = try await directoryAccount(named: name, password, where: suffices)
            {
                if let user = localUser(name) { try await forgiveGuess(at: user) }
                return found
            }
            // Directories answer sooner where they know nobody of that name.
            await gateway.pause(
                until: EvenTime.fullSecond(since: asked, now: .now)
            )
            throw refusal
        }
    }

    /// Nil where the directory knows nobody by this name and password.
    private func directoryAccount(
        named name: String,
        _ password: String,
        where suffices: (AccountView) throws -> Bool
    ) async throws -> AccountView? {
        guard let person = try await directoryPerson(named: name, password) else { return nil }
        let identity = ForeignIdentity(person)
        do {
            let account = try await accounts.account(of: identity, making: person)
            // First: with a role, a password may not suffice.
            if settings.directory?.roles.isEmpty == false {
                let role = try await askDirectory { try await $0.role(of: [person.subject]) }
                try await gateway.follow(identity.provider, giving: role, to: account.userID)
            }
            guard try suffices(account) else { return nil }
            guard account.locks.contains(.byDirectory) else { return account }
            // The directory has just let them in: they do not wait until it is asked for everybody.
            try await gateway.lock(account.userID, byDirectory: false)
            return try await accounts.account(of: identity) ?? account
        } catch let problem as ForeignProblem {
            throw DirectoryProblem(reason: ProviderProblem(problem))
        }
    }

    /// Whoever has this name and this password there.
    package func directoryPerson(
        named name: String,
        _ password: String
    ) async throws -> ForeignPerson? {
        try await askDirectory { directory in
            guard !password.isEmpty, let found = try await candidate(name, in: directory) else {
                return nil
            }
            let subject = found.person.subject
            let account = try await accounts.account(of: ForeignIdentity(found.person))
            // Counted by who they are: a name has many spellings there. And twice: directories lock people out after a
            // few wrong ones.
            let once = try guess(at: "directory \(subject)", account)
            let guess = once + once
            guard (try? gateway.take(guess)) != nil else { return nil }
            guard try await directory.isRight(password, of: found) else { return nil }
            gateway.giveBack(guess)
            return found.person
        }
    }

    /// Whom a name means there. Clients that log in again say the whole user ID, which the directory never heard of.
    private func candidate(
        _ name: String,
        in directory: LDAPDirectory
    ) async throws -> LDAPDirectory.Candidate? {
        guard name.hasPrefix("@") else { return try await directory.find(name) }
        guard let user = localUser(name) else { return nil }
        let identities = try await gateway.account(user)?.factors().identities ?? []
        if let known = identities.first(where: \.isOfDirectory) {
            return try await directory.find(knownBy: known.subject)
        }
        return try await directory.find(String(user.localpart))
    }

    /// What interactive authentication asks of somebody who is logged in: the password of their account, or the one that
    /// they have in the directory.
    func confirmPassword(
        _ password: String,
        of account: AccountView,
        _ factors: Factors
    ) async throws -> AccountView {
        do throws(any Error) {
            return try await checkPassword(password, of: account.userID)
        } catch let refusal as MatrixError where refusal == .wrongPassword {
            for identity in factors.identities where identity.isOfDirectory {
                let isRight = try await askDirectory { directory in
                    guard let found = try await directory.find(knownBy: identity.subject) else {
                        return false
                    }
                    return try await directory.isRight(password, of: found)
                }
                guard isRight == true else { continue }
                try await forgiveGuess(at: account.userID)
                return account
            }
            throw refusal
        }
    }

    /// Whether the directory has a password that opens an account.
    func opensByDirectory(_ factors: Factors) -> Bool {
        accounts.directory != nil && factors.identities.contains(where: \.isOfDirectory)
    }

    private func forgiveGuess(at user: UserID) async throws {
        gateway.giveBack(try guess(at: ByteString(user), try await gateway.account(user)))
    }

    /// Nil where there is none.
    private func askDirectory<Answer>(
        _ question: (LDAPDirectory) async throws -> Answer?
    ) async throws -> Answer? {
        guard let directory = accounts.directory else { return nil }
        do {
            return try await question(directory)
        } catch let failure as LDAPFailure {
            gateway.note(failure, request.template)
            throw DirectoryProblem(reason: .unavailable)
        }
    }
}

extension Gateway {
    fileprivate func pause(until end: MonotonicTime) async {
        let now = MonotonicTime.now
        guard now < end else { return }
        await withCheckedContinuation { continuation in
            alarms.schedule(afterMilliseconds: end.milliseconds(since: now)) {
                continuation.resume()
            }
        }
    }

    package func lock(_ user: UserID, byDirectory isLocked: Bool) async throws {
        try await lock(user, for: .byDirectory, isLocked)
    }
}

/// The accounts that the directory opens, for who sees to it that they follow it.
extension AccountAdministration {
    package func directoryMembers() async throws -> [RollCall.Member] {
        try await gateway.reading.latestOfAll().accounts().compactMap { account in
            guard !account.isDeactivated else { return nil }
            let subjects = try account.factors().identities.filter(\.isOfDirectory).map(\.subject)
            return subjects.isEmpty
                ? nil
                : RollCall.Member(
                    userID: account.userID,
                    subjects: subjects,
                    isLocked: account.locks.contains(.byDirectory)
                )
        }
    }

    package func lock(_ user: UserID, byDirectory isLocked: Bool) async throws {
        try await gateway.lock(user, byDirectory: isLocked)
    }
}
