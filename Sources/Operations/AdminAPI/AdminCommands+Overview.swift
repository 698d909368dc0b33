import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Queries

/// The commands behind the console's menu and first steps. They return no personal data, and are
/// therefore not audited.
extension AdminCommands {
    func countPending(as role: Role) throws(AdminFailure) -> PendingCountResponse {
        try waiting { [gateway] in
            var counts = PendingCountResponse()
            if role.has(.moderateRooms) {
                counts.reports = Int64(try gateway.reading.localView().reportCount())
            }
            if role.has(.readApprovals) {
                let requests = try await roles(nil).approvals()
                counts.approvals = Int64(requests.count { !$0.row.isApproved })
            }
            return counts
        }
    }

    func rolloutStatus() throws(AdminFailure) -> RolloutResponse {
        try waiting { [gateway] in
            let users = try gateway.reading.localView().accounts().filter {
                !$0.isServerNoticesUser && !$0.isIntegration && !$0.isBridged
            }
            var signedIn = 0
            for user in users where try signedIn < 2 && user.hasSignedIn { signedIn += 1 }
            var status = RolloutResponse()
            status.usersAdded = users.count > 1
            status.usersSignedIn = signedIn > 1
            status.groupsLinked = try await GroupAdministration(gateway).hasLinks()
            return status
        }
    }
}
