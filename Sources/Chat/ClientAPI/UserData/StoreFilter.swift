import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync

/// `POST /_matrix/client/v3/user/{userId}/filter`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3useruseridfilter>
extension Endpoint {
    static let storeFilter = Endpoint(
        .post,
        "/user/{userId}/filter",
        by: .userOrService,
        counts: .request,
        body: .filter,
        options: [.whileSuspended, .localReads]
    ) { call in
        let user = try call.ownUser()
        let body = try call.body()
        try SyncFilter(parsing: body).checkIDs()
        let content = Array(body.rawBytes)
        // Identical filters get the same ID, because clients upload theirs at every start. The hash
        // is keyed so that the ID reveals nothing about the filter.
        var name = ByteWriter(reserving: 64 + content.count)
        name.string(user)
        name.raw(content)
        let key = call.gateway.node.permanentKey.expanded(for: .filterID)
        let mac = Cipher.hmacSHA256(key: key, name.bytes)
        let id = Base64.encode(mac.prefix(12), urlSafe: true)
        if try await call.ownAccount().filter(id) == nil {
            try await call.perform(
                .storeFilter(StoreFilter(userID: user, filterID: id, content: content)),
                in: call.session.partition
            )
        }
        return Reply(["filter_id": .string(id)])
    }
}
