import GatewayCore
import HTTPService
import MatrixModel
import Primitives
import Queries
import Sync

/// `POST /_matrix/client/v3/keys/query`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysquery>
extension Endpoint {
    static let queryKeys = Endpoint(
        .post,
        "/keys/query",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let wanted = try call.body().requiredObject("device_keys")
        // Bots query all members of a room at once.
        guard wanted.count <= 10_000 else {
            throw MatrixError.tooLarge("A request may specify at most 10,000 users")
        }
        let isVisible = try await call.keyUserFilter()
        var users: [(id: UserID, devices: [DeviceID])] = []
        for member in wanted.members {
            guard let devices = member.value.strings ?? (member.value.isNull ? [] : nil) else {
                throw MatrixError.badJSON(
                    "device_keys must map each user ID to a list of device IDs"
                )
            }
            // Clients pass along member lists unchecked, so one malformed ID must not fail the query.
            guard let user = UserID(member.key), isVisible(user) else { continue }
            for device in devices { try MatrixError.checkKey(device, "A device ID") }
            // A malformed device ID matches no device.
            users.append((user, devices.map { DeviceID(trusted: $0) }))
        }
        let keys = try await call.keyView(of: users.map(\.id) + [call.user])
        // On a node that is cut off, an empty result would make the client omit all recipients.
        guard !keys.unavailable.contains(call.user) else { throw MatrixError.keysUnavailable }
        let found = try users.filter { !keys.unavailable.contains($0.id) }
            .compactMap { try call.keys(of: $0, in: keys.view) }
        return Reply { writer in
            writer.key("device_keys")
            writer.object { writer in
                for (user, keys) in found {
                    writer.key(user)
                    writer.object { writer in
                        for device in keys.devices {
                            writer.key(device.id)
                            writer.value(device.keys)
                        }
                    }
                }
            }
            writer.keys("master_keys", found) { $0.master }
            writer.keys("self_signing_keys", found) { $0.selfSigning }
            writer.keys("user_signing_keys", found) { $0.userSigning }
            call.writeFailures(omitsUsers: !keys.unavailable.isEmpty, into: &writer)
        }
    }
}

extension Call {
    fileprivate func keys(
        of user: (id: UserID, devices: [DeviceID]),
        in view: ReadView
    ) throws(MatrixError) -> (id: UserID, keys: ReadView.PublicKeys)? {
        try view.publicKeys(of: user.id, user.devices, for: requester).map { (user.id, $0) }
    }
}

extension JSONWriter {
    fileprivate mutating func keys(
        _ name: StaticString,
        _ found: [(id: UserID, keys: ReadView.PublicKeys)],
        _ key: (ReadView.PublicKeys) -> JSONValue?
    ) {
        self.key(name)
        object { writer in
            for (user, keys) in found {
                guard let one = key(keys) else { continue }
                writer.key(user)
                writer.value(one)
            }
        }
    }
}

/// `GET /_matrix/client/v3/keys/changes`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3keyschanges>
extension Endpoint {
    static let keyChanges = Endpoint(.get, "/keys/changes", by: .userOrService, counts: .request) {
        call in
        guard let from = call.request.query("from"), let to = call.request.query("to") else {
            throw MatrixError.missingParam("from and to")
        }
        let rooms = try await call.ownAccount().roomsJoined()
        // The changes in an unreachable room arrive with a later sync.
        let lists = try await call.gateway.reading.latest(
            rooms.map { ByteString($0) } + [ByteString(call.user)],
            .confirmedIfReachable
        )
        .deviceLists(for: call.requester, from: from, to: to)
        var writer = JSONWriter()
        lists.writeLists(into: &writer)
        return Reply(writer.finish())
    }
}
