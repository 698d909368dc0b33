import GatewayCore
package import Homeserver
import Identity
package import MatrixModel
package import Reading

/// The device a login or a registration asks for.
package struct NewDevice: Sendable {
    /// As given by the client, or fresh.
    package var id: DeviceID
    package var name: String?
    /// It wants a refresh token, and an access token that ends.
    package var renewsTokens: Bool

    package init(id: DeviceID, name: String?, renewsTokens: Bool) {
        self.id = id
        self.name = name
        self.renewsTokens = renewsTokens
    }

    package static let nameBytesMax = 256
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)

    /// Ten capital letters, by as many random bytes.
    package static func freshID(of random: [UInt8]) -> DeviceID {
        let bytes = random.prefix(10).map { letters[Int($0) % letters.count] }
        return DeviceID(trusted: String(decoding: bytes, as: UTF8.self))
    }
}

extension JSONView {
    package func newDevice() throws(MatrixError) -> NewDevice {
        let given = try text("device_id")
        let id = given.flatMap { DeviceID($0) }
        if given != nil, id == nil {
            throw .invalidParam(
                "A device ID must be 1 to 255 bytes long and must not contain control characters"
            )
        }
        let name = try text("initial_device_display_name")
        if let name, name.utf8.count > NewDevice.nameBytesMax {
            throw .invalidParam(
                "A device display name must not be longer than \(NewDevice.nameBytesMax) bytes"
            )
        }
        let random = (0..<10).map { _ in UInt8.random(in: 0...255) }
        return NewDevice(
            id: id ?? NewDevice.freshID(of: random),
            name: name,
            renewsTokens: try flag("refresh_token") ?? false
        )
    }
}

extension AccountCall {
    /// What an account's partition is told of a device that logs in.
    package func login(_ device: NewDevice, _ tokens: DeviceTokens, of user: UserID) -> AddDevice {
        AddDevice(
            userID: user,
            deviceID: device.id,
            tokenMAC: tokens.mac,
            displayName: device.name,
            network: network
        )
    }

    /// A device that is to log in to an account that is there: an existing one gets a new token, and its old
    /// one is void. A new one is news to the account's others, if it has any, and so is a new network.
    package func login(
        _ device: NewDevice,
        to account: AccountView
    ) throws -> (tokens: DeviceTokens, command: AddDevice, isNews: Bool) {
        try admit(gateway.role(of: account.userID))
        let secret = gateway.node.random(AccessToken.secretCount)
        let tokens = gateway.tokens(for: device, of: account.userID, secret: secret)
        var command = login(device, tokens, of: account.userID)
        let known = try account.deviceIDs()
        for id in known { command.lastSeen[id] = gateway.lastSeen[account.userID, id]?.time }
        // Whoever stole a password may name a device that is there.
        let isFamiliar = known.contains(device.id) && account.networks.contains(network)
        return (tokens, command, !known.isEmpty && !isFamiliar)
    }

    /// `name` or `@name:server` as a user of this server, whose names have small letters only; nil for
    /// another server's and for what is no user ID.
    package func localUser(_ name: String) -> UserID? {
        let text = name.hasPrefix("@") ? name : "@\(name):\(settings.serverName)"
        guard let id = UserID(text), id.serverName == settings.serverName else { return nil }
        return UserID(trusted: "@\(id.localpart.lowercased()):\(id.serverName)")
    }
}
