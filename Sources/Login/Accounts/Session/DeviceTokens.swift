import Configuration
import Credentials
package import GatewayCore
package import MatrixModel
package import Primitives
import Projections

/// The tokens that a device receives at login: either an access token that is valid until logout
/// or, on request, an expiring access token and a refresh token.
package struct DeviceTokens: Sendable {
    /// The MAC that the server stores instead of the tokens.
    package let mac: [UInt8]
    package let access: String
    package var refresh: Refresh?

    /// A refresh token and the lifetime of the access token that was issued with it.
    package struct Refresh: Sendable {
        package let token: String
        /// The lifetime of the access token.
        package let milliseconds: UInt64
    }

    package func write(into response: inout JSONValue) {
        response["access_token"] = .string(access)
        guard let refresh else { return }
        response["refresh_token"] = .string(refresh.token)
        response["expires_in_ms"] = .integer(Int64(refresh.milliseconds))
    }
}

/// A service that creates the tokens of devices. Do not keep a value, because the keys can rotate.
package struct TokenIssuer: Sendable {
    private let node: GatewayNode
    private let refreshTokens: RefreshTokens
    private let lifetime: UInt64

    package init(_ gateway: Gateway) {
        node = gateway.node
        refreshTokens = gateway.refreshTokens
        lifetime = UInt64(gateway.settings.server.accessTokenSeconds * 1_000)
    }

    /// Creates the tokens for a new login.
    ///
    /// - Parameter secret: 32 secret bytes that are unique to this login.
    package func tokens(for device: NewDevice, of user: UserID, secret: [UInt8]) -> DeviceTokens {
        let secret = node.installationMark.applied(to: secret)
        let partition = node.partition(of: user)
        guard !device.usesRefreshTokens else { return tokens(secret, in: partition, refresh: 0) }
        let token = AccessToken.mint(.access, partition, secret: secret)
        return DeviceTokens(mac: AccessToken.mac(token, key: node.tokenKey), access: token)
    }

    /// Creates the access token and refresh token of one refresh generation.
    package func tokens(
        _ secret: [UInt8],
        in partition: PartitionID,
        refresh: UInt64,
        parent: UInt64 = 0
    ) -> DeviceTokens {
        func token(_ kind: AccessToken.Kind, endsAt: WallTime) -> String {
            refreshTokens.mint(
                kind,
                partition,
                secret: secret,
                generation: refresh,
                expiresAt: endsAt,
                parent: parent
            )
        }
        return DeviceTokens(
            mac: refreshTokens.mac(of: secret),
            access: token(.expiring, endsAt: node.now().adding(milliseconds: lifetime)),
            refresh: .init(token: token(.refresh, endsAt: .zero), milliseconds: lifetime)
        )
    }
}
