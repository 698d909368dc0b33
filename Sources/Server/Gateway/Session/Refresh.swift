import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// `POST /_matrix/client/v3/refresh`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3refresh>
extension Endpoint {
    /// Records nothing but that the client uses this token, unless it was known to: what is given out is found out when it
    /// is used. So whoever did not hear the answer asks again, at any node.
    static let refresh = Endpoint(
        .post,
        "/refresh",
        by: .anyone,
        body: .filter,
        work: .renewal { call in
            var answer: JSONValue = [:]
            let token = try call.body().needText("refresh_token")
            try await call.gateway.renewed(token).write(into: &answer)
            return Reply(answer)
        }
    )
}

extension Gateway {
    /// Where clients renew their tokens. Some take any JSON that speaks of an error there for a logout, and delete their
    /// keys. Everywhere else it is JSON: matrix-nio takes anything else for a success.
    package static func renewsTokens(at path: String) -> Bool { renewing.contains(path) }

    private static let renewing = Set(
        Endpoint.all.filter { endpoint in
            if case .speak = endpoint.work { true } else { false }
        }.flatMap(\.templates)
    )

    /// The next tokens of the device that has this refresh token. Says that the token is unknown only where the device
    /// is logged out; one that it has left behind for long logs it out.
    func renewed(_ text: String) async throws -> DeviceTokens {
        guard let token = renewable(text, .refresh),
            let owner = try await reading.latestSession(token.mac, in: token.partition)
        else { throw MatrixError.unknownToken() }
        // Only who has a token of this account comes this far: neighbours keep nobody from renewing.
        // Nor does one device the others: those whose time has come are counted each by itself.
        let isDue =
            owner.renewedAt.adding(milliseconds: settings.renewedTokenMilliseconds / 2) <= time
        let counted = isDue ? "\(owner.userID) \(owner.deviceID)" : owner.userID.raw
        try limit(.loginPerAccount, ByteString("renewals of \(counted)"))
        // Two go on with one login: somebody has copied it. Neither can be told from the other.
        guard
            Renewal.holds(
                token.renewal,
                beside: owner.renewal,
                takenUpAt: owner.renewedAt,
                now: time
            )
        else {
            let device = try await account(owner.userID)?.device(owner.deviceID)
            let end = RemoveDevices(userID: owner.userID, deviceIDs: [owner.deviceID])
            _ = try await perform(.removeDevices(end), in: token.partition)
            tell(owner.userID, .oldTokenUsed, about: device?.name)
            throw MatrixError.unknownToken()
        }
        try await takeUp(token.renewal, of: token.mac, from: owner)
        var reader = ByteReader(node.random(4))
        let next = Renewal.next(
            after: token.renewal,
            beside: owner.renewal,
            mark: try reader.u32()
        )
        return tokens(token.secret, in: token.partition, renewal: next)
    }
}

extension HTTPResponse {
    /// For clients that renew their tokens: whatever else is wrong, also too many requests, will pass.
    static func later(_ error: MatrixError) -> HTTPResponse {
        .later(error.message, seconds: Int(error.retryAfterSeconds ?? 2))
    }
}

extension Endpoint.Work {
    /// An endpoint that clients need to stay logged in: it says that something is wrong with a token, or nothing.
    static func renewal(_ answer: @escaping Endpoint.Answer) -> Self {
        .speak { call in
            var response = HTTPResponse(json: try await answer(call).body)
            response.mayBePacked = false
            return response
        } refuse: { call, error in
            (400..<500).contains(error.status) && error.status != 429
                ? call.gateway.response(to: error) : .later(error)
        }
    }
}
