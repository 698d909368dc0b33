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
            let users = try gateway.reading.localView().accounts().filter {
                !$0.isServerNoticesUser && !$0.isIntegration && !$0.isBridged
                    && gateway.role(of: $0.userID) == .user
            }
            var status = RolloutResponse()
            status.usersAdded = !users.isEmpty
            status.usersSignedIn = try users.contains { try $0.hasSignedIn }
            status.groupsLinked = try await GroupAdministration(gateway).hasLinks()
            return status
        }
    }
}
