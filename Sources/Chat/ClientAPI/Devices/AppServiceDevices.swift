import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// Device management for application services (MSC4190).
///
/// These shortcuts apply only to the accounts that a service has created. A service whose namespace
/// covers an ordinary user cannot use them to add a device or to replace that user's
/// cross-signing keys.
extension Call {
    /// Returns the caller's account if the caller is an application service that acts as one of its
    /// own users.
    func bridgedAccount() async throws -> AccountView? {
        guard let appService else { return nil }
        let account = try await ownAccount()
        return gateway.ownsDevices(of: account, appService) ? account : nil
    }

    /// Creates a device without an access token. The service names it in the parameter `device_id`.
    func addAppServiceDevice(_ id: DeviceID, name: String?) async throws -> Reply {
        // No token has this MAC.
        let mac = gateway.node.random(32)
        let command = AddDevice(userID: user, deviceID: id, tokenMAC: mac, displayName: name)
        try await perform(.addAppServiceDevice(AddAppServiceDevice(command)), in: session.partition)
        var reply = Reply.empty
        reply.status = 201
        return reply
    }
}

extension AccountCall {
    /// Like `confirm`, but an application service needs no confirmation for its own users.
    func confirmUnlessBridged(
        _ body: JSONView,
        approvedAs approval: Approval? = nil
    ) async throws -> AccountView {
        if let account = try await base.bridgedAccount() { return account }
        return try await confirm(body, approvedAs: approval)
    }
}
