import Accounts
import GatewayCore
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// What somebody who logs in is asked, in this order.
enum LoginStep: Sendable {
    /// Who they are, and their password.
    case person
    /// What they have beside it.
    case secondFactor(AccountView, Factors)
    /// They have nothing, and must.
    case setUp(AccountView)
    /// Whether that is what they want.
    case question
}

extension AccountCall {
    /// What was shown before holds no longer than the account says: a new password voids it.
    func step(of login: inout PageLogin) async throws -> LoginStep {
        guard let person = login.person, isRecent(person, for: login.purpose),
            let account = try await gateway.account(person.userID), !account.isDeactivated,
            account.passwordVersion == person.passwordVersion
        else {
            login.person = nil
            return .person
        }
        let (role, isDesk) = (gateway.role(of: account.userID), login.listener == .admin)
        try admit(role, at: login.listener)
        guard account.locks.isEmpty else { throw PageProblem.locked }
        guard role.isPrivileged || !isDesk else { throw PageProblem.noRole }
        guard !person.hasSecondFactor else { return .question }
        let factors = try account.factors()
        if factors.areAsked { return .secondFactor(account, factors) }
        // Commands ask for one whatever the settings say of chats.
        return isDesk || gateway.needsSecondFactor(account) ? .setUp(account) : .question
    }

    /// To confirm something is to be there now, and the one whose it is.
    private func isRecent(_ person: ProvenPerson, for purpose: PageLogin.Purpose) -> Bool {
        if case .desk = purpose { return isFresh(person) }
        // Forms carry it as well as the cookie, and each of them gets the next one.
        guard person.provenAt.adding(milliseconds: BrowserSession.personLifetime) > time else {
            return false
        }
        guard case .confirmation(let confirmation) = purpose else { return true }
        return person.userID == confirmation.userID && isFresh(person)
    }

    /// Whether somebody may do what is dangerous without being asked again.
    func isFresh(_ person: ProvenPerson) -> Bool {
        person.provenAt.adding(milliseconds: BrowserSession.freshness) > time
    }
}

extension PageLogin {
    var listener: Listener { if case .desk = purpose { .admin } else { .client } }
}
