import Projections
import AuditLog
import Commands
import HTTPService
package import Homeserver
package import MatrixModel
package import Primitives

/// Records and counts the audit events of requests.
extension Gateway {
    /// Writes the audit entry of an event that is not a command.
    package func record(_ event: AuditEvent) async throws(MatrixError) {
        try await commands.record([event])
    }

    /// Writes the audit entry of a login. The partition of a regional account queues the entry.
    package func record(_ event: AuditEvent, ofLoginBy user: UserID) async throws(MatrixError) {
        let home = node.partition(of: user)
        try await commands.record([event], in: node.map.isShared(home) ? .audit : home)
    }

    /// Counts an event for the audit log and the metrics. See `CommandClient.count`.
    package func count(_ event: AuditEvent, of user: UserID?, from address: IPAddress?) {
        commands.count(event, of: user, network: address?.site.description)
        if event.action == "login" { rejections.countFailedLogin() }
    }

    /// Counts a denied action for the audit log.
    ///
    /// - Parameter reason: A fixed text that contains no client input.
    package func countDenial(
        _ action: String,
        reason: String,
        of user: UserID?,
        from address: IPAddress
    ) {
        let event = AuditEvent(action, .refused, details: [AuditDetail("reason", reason)])
        count(event, of: user, from: address)
    }

    /// Counts a request that an IP rule blocked.
    package func countBlockedRequest(of user: UserID? = nil, from address: IPAddress) {
        count(AuditEvent("access.block", .refused), of: user, from: address)
    }
}
