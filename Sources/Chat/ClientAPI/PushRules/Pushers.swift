import Accounts
import Credentials
import Egress
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v3/pushers`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3pushers>
extension Endpoint {
    static let pushers = Endpoint(
        .get,
        "/pushers",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let pushers = try await call.latest(call.user).pushers(of: call.user)
        return Reply { writer in
            writer.key("pushers")
            writer.beginArray()
            for pusher in pushers { writer.raw(pusher.content) }
            writer.endArray()
        }
    }
}

/// `POST /_matrix/client/v3/pushers/set`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3pushersset>
extension Endpoint {
    static let setPusher = Endpoint(
        .post,
        "/pushers/set",
        by: .userOnly,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let body = try call.body()
        let app = try body.requiredText("app_id")
        let pushKey = try body.requiredText("pushkey")
        guard (1...64).contains(app.utf8.count), (1...512).contains(pushKey.utf8.count) else {
            throw MatrixError.invalidParam(
                "app_id must not be longer than 64 bytes, and pushkey must not be longer than 512 bytes"
            )
        }
        guard let kind = body["kind"] else { throw MatrixError.missingParam("kind") }
        let id = PusherID(app: ByteString(app), pushKey: ByteString(pushKey))
        guard !kind.isNull else {
            try await call.set(id, [], of: call.user)
            return .empty
        }
        let content = try call.settings.storedPusher(body)
        // Remove other users' pushers with this key, so that a device that changes hands receives
        // only its new user's notifications.
        if try body.flag("append") != true {
            let owners = try await call.gateway.reading.latestOfAccounts(.confirmedIfReachable)
                .owners(of: id)
            for owner in owners where owner != call.user { try await call.set(id, [], of: owner) }
        }
        try await call.set(id, content, of: call.user)
        return .empty
    }
}

extension Call {
    fileprivate func set(_ id: PusherID, _ content: [UInt8], of owner: UserID) async throws {
        try await perform(
            .setPusher(
                SetPusher(userID: owner, deviceID: session.deviceID, id: id, content: content)
            ),
            in: partition(of: owner)
        )
    }
}
