import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `/_matrix/client/v3/room_keys/keys`, for all rooms, one room or one session.
/// <https://spec.matrix.org/v1.19/client-server-api/#server-side-key-backups>
extension Endpoint {
    static let putAllKeys = Endpoint(
        .put,
        "/room_keys/keys",
        by: .userOrBridgedUser,
        counts: .request,
        body: .toDevice,
        options: .whileSuspended
    ) { call in
        let body = try call.largeBody()
        var keys: [BackUpKeys.Key] = []
        // A backup accepts any text as a room ID; only its length is checked.
        for room in try body.requiredObject("rooms").members {
            keys += try call.keys(
                try room.value.requiredObject("sessions"),
                in: RoomID(trusted: room.key)
            )
        }
        return try await call.backUp(keys)
    }

    static let putRoomKeys = Endpoint(
        .put,
        "/room_keys/keys/{roomId}",
        by: .userOrBridgedUser,
        counts: .request,
        body: .toDevice,
        options: .whileSuspended
    ) { call in
        let sessions = try call.largeBody().requiredObject("sessions")
        return try await call.backUp(try call.keys(sessions, in: call.lookupKey("roomId")))
    }

    static let putKey = Endpoint(
        .put,
        "/room_keys/keys/{roomId}/{sessionId}",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        try await call.backUp([try call.key(try call.body(), call.keyID)])
    }

    static let getAllKeys = Endpoint(
        .get,
        "/room_keys/keys",
        by: .userOrService,
        counts: .request,
        work: .transfer { try await $0.backedUpKeys(in: nil, using: $1) }
    )

    static let getRoomKeys = Endpoint(
        .get,
        "/room_keys/keys/{roomId}",
        by: .userOrService,
        counts: .request,
        work: .transfer { try await $0.backedUpKeys(in: $0.lookupKey("roomId"), using: $1) }
    )

    static let getKey = Endpoint(
        .get,
        "/room_keys/keys/{roomId}/{sessionId}",
        by: .userOrService,
        counts: .request
    ) { call in
        let (view, version) = try await call.keyBackup()
        guard let key = try view.backedUpKey(of: call.user, version, call.keyID) else {
            throw MatrixError.notFound("Room key not found in the key backup")
        }
        return Reply(key)
    }

    static let deleteAllKeys = Endpoint(
        .delete,
        "/room_keys/keys",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        try await call.deleteKeys(in: nil)
    }

    static let deleteRoomKeys = Endpoint(
        .delete,
        "/room_keys/keys/{roomId}",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        try await call.deleteKeys(in: call.lookupKey("roomId"))
    }

    static let deleteKey = Endpoint(
        .delete,
        "/room_keys/keys/{roomId}/{sessionId}",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        try await call.backUp([BackUpKeys.Key(id: call.keyID, row: nil)])
    }
}

/// The size limit of `session_data`, which is usually about one kilobyte.
private let dataBytesMax = 4 << 10

extension Call {
    fileprivate var keyID: BackedUpKeyID {
        get throws(MatrixError) {
            try MatrixError.checkKey(path("roomId"), "A room ID")
            try MatrixError.checkKey(path("sessionId"), "A session ID")
            return BackedUpKeyID(
                roomID: lookupKey("roomId"),
                sessionID: ByteString(path("sessionId"))
            )
        }
    }

    fileprivate func largeBody() throws(MatrixError) -> JSONView {
        try body(bytesMax: settings.limits.toDeviceBodyBytes)
    }

    private func wantedVersion() throws(MatrixError) -> UInt64 {
        guard let text = request.query("version") else { throw .missingParam("version") }
        return try version(text)
    }

    func keyBackup() async throws -> (view: ReadView, version: UInt64) {
        let version = try wantedVersion()
        let view = try await latest(user)
        guard try view.keyBackup(of: user, version) != nil else { throw MatrixError.noKeyBackup }
        return (view, version)
    }

    fileprivate func keys(
        _ sessions: JSONView,
        in roomID: RoomID
    ) throws(MatrixError) -> [BackUpKeys.Key] {
        var keys: [BackUpKeys.Key] = []
        for session in sessions.members {
            let id = BackedUpKeyID(roomID: roomID, sessionID: ByteString(session.key))
            keys.append(try key(session.value, id))
        }
        return keys
    }

    fileprivate func key(
        _ key: JSONView,
        _ id: BackedUpKeyID
    ) throws(MatrixError) -> BackUpKeys.Key {
        try MatrixError.checkKey(id.roomID.raw, "A room ID")
        try MatrixError.checkKey(id.sessionID.raw, "A session ID")
        guard let first = try key.integer("first_message_index"), first >= 0,
            let forwarded = try key.integer("forwarded_count"), forwarded >= 0,
            let isVerified = try key.flag("is_verified")
        else { throw .missingParam("first_message_index, forwarded_count or is_verified") }
        let data = Array(try key.requiredObject("session_data").rawBytes)
        guard data.count <= dataBytesMax else {
            throw .tooLarge("session_data must not be larger than \(dataBytesMax) bytes")
        }
        return BackUpKeys.Key(
            id: id,
            row: BackedUpKeyRow(
                firstMessageIndex: UInt64(first),
                forwardedCount: UInt64(forwarded),
                isVerified: isVerified,
                data: data
            )
        )
    }

    /// Stores or deletes keys and returns the backup's new count and ETag. Each log entry after the
    /// first counts as another request for rate limiting.
    fileprivate func backUp(_ keys: [BackUpKeys.Key]) async throws -> Reply {
        let version = try wantedVersion()
        for start in stride(from: 0, to: keys.count, by: BackUpKeys.keysMax) {
            if start > 0 { gateway.countAsRequest(by: user) }
            let some = Array(keys[start..<min(start + BackUpKeys.keysMax, keys.count)])
            try await perform(
                .backUpKeys(BackUpKeys(userID: user, version: version, keys: some)),
                in: session.partition
            )
        }
        guard let backup = try await latest(user).keyBackup(of: user, version) else {
            throw MatrixError.noKeyBackup
        }
        return Reply { $0.countAndETag(backup) }
    }

    fileprivate func deleteKeys(in room: RoomID?) async throws -> Reply {
        var last: BackedUpKeyID?
        while true {
            let (view, version) = try await keyBackup()
            let some = try view.backedUpKeyIDs(
                of: user,
                version,
                in: room,
                after: last,
                limit: BackUpKeys.keysMax
            )
            let reply = try await backUp(some.map { BackUpKeys.Key(id: $0, row: nil) })
            if some.count < BackUpKeys.keysMax { return reply }
            last = some.last
            gateway.countAsRequest(by: user)
        }
    }
}
