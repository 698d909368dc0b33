import Configuration
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The users and the addresses that receive alerts.
struct AlertRecipients: Sendable {
    /// The localparts of the members of the alerts room.
    let roomMembers: [String]
    let addresses: [EmailAddress]

    /// Returns the configured recipients, or all owners if the settings name no recipient at all.
    ///
    /// - Parameter gateway: Nil while the node is starting and does not know its owners.
    init(_ configuration: Configuration, _ gateway: Gateway?) {
        let alerts = configuration.alerts
        let members = (gateway?.policies.current.configuration.alerts ?? alerts).roomMembers
        guard let gateway, members.isEmpty, alerts.emailAddresses.isEmpty, alerts.webhookURL == nil
        else {
            roomMembers = members
            addresses = alerts.emailAddresses.compactMap { EmailAddress($0) }
            return
        }
        // The local rows are enough, and an email about a lost quorum must not need one.
        let view = gateway.reading.localView()
        let owners = gateway.owners.sorted().compactMap { try? view.account($0) }
            .filter { !$0.isDeactivated }
        roomMembers = owners.map { String($0.userID.localpart) }
        addresses = owners.compactMap { try? $0.email() }.compactMap { EmailAddress($0) }
    }
}
