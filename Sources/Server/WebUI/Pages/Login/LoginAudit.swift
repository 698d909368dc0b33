import Accounts
import AuditLog
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

extension AccountCall {
    /// Somebody is in on the pages, unless this browser knew them already.
    func recordLogin(of person: ProvenPerson) async throws(MatrixError) {
        let known = browser.person
        guard known?.userID != person.userID || known?.provenAt != person.provenAt else { return }
        // The last form can be sent again for hours, with nothing to prove.
        try gateway.limit(.loginPerAccount, guesser(of: "pages of \(person.userID)"))
        let details = [
            AuditDetail("method", "web"),
            AuditDetail("mfa", String(person.hasSecondFactor)),
        ]
        let address = request.remoteAddress.description
        try await gateway.record(
            AuditAct("login", actor: ByteString(person.userID), address: address, details: details)
        )
    }
}
