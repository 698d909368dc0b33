import GatewayCore
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

extension AccountService {
    /// The next tokens of the device that has this refresh token. Says that the token is unknown only where the device
    /// is logged out; one that it has left behind for long logs it out.
    package func renewed(_ text: String) async throws -> DeviceTokens {
        guard let token = gateway.renewable(text, .refresh),
            let owner = try await gateway.reading.latestSession(token.mac, in: token.partition)
        else { throw MatrixError.unknownToken() }
        // Only who has a token of this account comes this far: neighbours keep nobody from renewing.
        // Nor does one device the others: those whose time has come are counted each by itself.
        let isDue =
            owner.renewedAt.adding(milliseconds: gateway.settings.renewedTokenMilliseconds / 2)
            <= gateway.time
        let counted = isDue ? "\(owner.userID) \(owner.deviceID)" : owner.userID.raw
        try gateway.limit(.loginPerAccount, ByteString("renewals of \(counted)"))
        // Two go on with one login: somebody has copied it. Neither can be told from the other.
        guard
            Renewal.holds(
                token.renewal,
                beside: owner.renewal,
                takenUpAt: owner.renewedAt,
                now: gateway.time
            )
        else {
            let device = try await gateway.account(owner.userID)?.device(owner.deviceID)
            let end = RemoveDevices(userID: owner.userID, deviceIDs: [owner.deviceID])
            _ = try await gateway.perform(.removeDevices(end), in: token.partition)
            tell(owner.userID, .oldTokenUsed, about: device?.name)
            throw MatrixError.unknownToken()
        }
        try await gateway.takeUp(token.renewal, of: token.mac, from: owner)
        var reader = ByteReader(gateway.node.random(4))
        let next = Renewal.next(
            after: token.renewal,
            beside: owner.renewal,
            mark: try reader.u32()
        )
        return gateway.tokens(token.secret, in: token.partition, renewal: next)
    }
}
