import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import Queries

/// The commands behind the console's menu and first steps. They return no personal data, and are
/// therefore not audited.
extension AdminCommands {
    func countPending(as role: Role) throws -> PendingCountResponse {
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

    func rolloutStatus() throws -> RolloutResponse {
        try waiting { [gateway] in
            let view = gateway.reading.localView()
            var status = RolloutResponse()
            for listed in try view.listedAccounts() where gateway.role(of: listed.userID) == .user {
                guard let account = try view.account(listed.userID), !account.isServerNoticesUser,
                    !account.isIntegration, !account.isBridged
                else { continue }
                status.usersAdded = true
                status.usersSignedIn = try account.hasSignedIn
                if status.usersSignedIn { break }
            }
            status.groupsLinked = try await GroupAdministration(gateway).hasLinks()
            return status
        }
    }
}
