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
        options: .whileSuspended,
        work: .start { call, responder in
            let query: KeyQuery
            do throws(MatrixError) {
                query = try call.keyQuery()
            } catch {
                return responder.respond(call.gateway.response(to: error))
            }
            // After a login, every device in the user's rooms queries the same keys.
            if !call.isExternal,
                let found = call.gateway.reading.peekPublicKeys(query, for: call.requester)
            {
                return responder.respond(call.response(with: found, omitsUsers: false))
            }
            call.run(responder) { try await call.respond(to: query) }
        }
    )
}

/// The size from which a response is compressed. Keys are random, so compressing a few of them
/// saves little, and costs more than the rest of the request.
private let compressedBytesMin = 16 << 10

extension Call {
    fileprivate func keyQuery() throws(MatrixError) -> KeyQuery {
        let wanted = try body().requiredObject("device_keys")
        // Bots query all members of a room at once.
        guard wanted.count <= 10_000 else {
            throw .tooLarge("A request may specify at most 10,000 users")
        }
        var query: KeyQuery = []
        for member in wanted.members {
            guard let devices = member.value.strings ?? (member.value.isNull ? [] : nil) else {
                throw .badJSON("device_keys must map each user ID to a list of device IDs")
            }
            // Clients pass along member lists unchecked, so one malformed ID must not fail the query.
            guard let user = UserID(member.key) else { continue }
            for device in devices { try MatrixError.checkKey(device, "A device ID") }
            // A malformed device ID matches no device.
            query.append((user, devices.map { DeviceID(trusted: $0) }))
        }
        return query
    }

    fileprivate func respond(to query: KeyQuery) async throws -> HTTPResponse {
        let isVisible = try await keyUserFilter(among: query.map(\.id))
        let visible = query.filter { isVisible($0.id) }
        let keys = try await keyView(of: visible.map(\.id) + [user])
        // On a node that is cut off, an empty result would make the client omit all recipients.
        guard !keys.unavailable.contains(user) else { throw MatrixError.keysUnavailable }
        // Unconfirmed users were checked against the rows, which can be newer than the caches.
        let view = keys.unconfirmed.isEmpty ? keys.view : keys.view.withoutCaches()
        let available = visible.filter { !keys.unavailable.contains($0.id) }
        return response(
            with: try view.publicKeys(available, for: requester),
            omitsUsers: !keys.unavailable.isEmpty
        )
    }

    fileprivate func response(
        with found: [(id: UserID, keys: PublicKeys)],
        omitsUsers: Bool
    ) -> HTTPResponse {
        let reply = Reply { writer in
            writer.reserve(found.reduce(128) { $0 + $1.keys.cost })
            writer.key("device_keys")
            writer.object { writer in
                for (user, keys) in found {
                    writer.key(user)
                    writer.object { writer in
                        for device in keys.devices {
                            writer.key(device.id)
                            writer.raw(device.keys)
                        }
                    }
                }
            }
            writer.keys("master_keys", found) { $0.master }
            writer.keys("self_signing_keys", found) { $0.selfSigning }
            writer.keys("user_signing_keys", found) { $0.userSigning }
            writeFailures(omitsUsers: omitsUsers, into: &writer)
        }
        var response = HTTPResponse(json: reply.body)
        response.allowsCompression = reply.body.count >= compressedBytesMin
        return response
    }
}

extension JSONWriter {
    fileprivate mutating func keys(
        _ name: StaticString,
        _ found: [(id: UserID, keys: PublicKeys)],
        _ key: (PublicKeys) -> [UInt8]?
    ) {
        self.key(name)
        object { writer in
            for (user, keys) in found {
                guard let one = key(keys) else { continue }
                writer.key(user)
                writer.raw(one)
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
