import GatewayCore
import Homeserver
import Identity
import MatrixModel
import Primitives
import Queries

/// Exchanges a refresh token for new tokens, and detects the reuse of old refresh tokens.
extension AccountService {
    /// Returns the next tokens for a refresh token. The reuse of a token that was superseded long
    /// ago logs the device out.
    ///
    /// - Throws: `M_UNKNOWN_TOKEN` only if the device is logged out.
    package func refreshedTokens(_ text: String) async throws -> DeviceTokens {
        guard let token = gateway.parseRefreshableToken(text, .refresh),
            let owner = try await gateway.reading.latestSession(token.mac, in: token.partition)
        else { throw MatrixError.unknownToken() }
        // Only a holder of this account's tokens reaches this limit, so other users on the same
        // network cannot block a refresh. Devices that are due for a refresh are counted
        // separately, so one device cannot block the others.
        let isDue =
            owner.refreshedAt.adding(
                milliseconds: gateway.settings.accessTokenLifetimeMilliseconds / 2
            )
            <= gateway.time
        let counted = isDue ? "\(owner.userID) \(owner.deviceID)" : owner.userID.raw
        try gateway.limit(.loginPerAccount, ByteString("renewals of \(counted)"))
        // If two clients continue one login, the token was copied. The server cannot identify the
        // legitimate client, so it logs the device out.
        guard
            RefreshGeneration.isValid(
                token.generation,
                latestUsed: owner.refreshGeneration,
                confirmedAt: owner.refreshedAt,
                now: gateway.time
            )
        else {
            let device = try await gateway.account(owner.userID)?.device(owner.deviceID)
            let end = RemoveDevices(userID: owner.userID, deviceIDs: [owner.deviceID])
            _ = try await gateway.perform(.removeDevices(end), in: token.partition)
            notify(owner.userID, .oldTokenUsed, about: device?.name)
            throw MatrixError.unknownToken()
        }
        try await gateway.confirmRefresh(token.generation, of: token.mac, from: owner)
        var reader = ByteReader(gateway.node.random(4))
        let next = RefreshGeneration.next(
            after: token.generation,
            latestUsed: owner.refreshGeneration,
            nonce: try reader.u32()
        )
        return gateway.tokens(token.secret, in: token.partition, refresh: next)
    }
}
