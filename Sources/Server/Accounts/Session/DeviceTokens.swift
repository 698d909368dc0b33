package import GatewayCore
import Identity
import Keyspace
package import MatrixModel
package import Primitives

/// What a device is given when it logs in: a token that holds until it logs out, or where it asks for that one that ends,
/// and another that gets the next two.
package struct DeviceTokens: Sendable {
    /// What is stored of them.
    package let mac: [UInt8]
    package let access: String
    package var renewal: Renewal?

    package struct Renewal: Sendable {
        package let token: String
        /// How long the access token holds.
        package let milliseconds: UInt64
    }

    package func write(into answer: inout JSONValue) {
        answer["access_token"] = .string(access)
        guard let renewal else { return }
        answer["refresh_token"] = .string(renewal.token)
        answer["expires_in_ms"] = .integer(Int64(renewal.milliseconds))
    }
}

extension Gateway {
    /// - Parameter secret: 32 bytes that nobody has but this login.
    package func tokens(for device: NewDevice, of user: UserID, secret: [UInt8]) -> DeviceTokens {
        let partition = node.map.partition(of: user)
        guard !device.renewsTokens else { return tokens(secret, in: partition, renewal: 0) }
        let token = AccessToken.mint(.access, partition, secret: secret)
        return DeviceTokens(mac: AccessToken.mac(token, key: node.tokenKey), access: token)
    }

    /// What a renewal gives out.
    package func tokens(
        _ secret: [UInt8],
        in partition: PartitionID,
        renewal: UInt64
    ) -> DeviceTokens {
        let lifetime = settings.renewedTokenMilliseconds
        func token(_ kind: AccessToken.Kind, endsAt: WallTime) -> String {
            renewable.mint(kind, partition, secret: secret, renewal: renewal, endsAt: endsAt)
        }
        return DeviceTokens(
            mac: renewable.mac(of: secret),
            access: token(.ending, endsAt: time.adding(milliseconds: lifetime)),
            renewal: .init(token: token(.refresh, endsAt: .zero), milliseconds: lifetime)
        )
    }
}
