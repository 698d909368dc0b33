import Configuration
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `GET /_matrix/client/v3/user/{userId}/rooms/{roomId}/tags`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3useruseridroomsroomidtags>
extension Endpoint {
    static let getTags = Endpoint(
        .get,
        "/user/{userId}/rooms/{roomId}/tags",
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        _ = try call.ownUser()
        return Reply(["tags": .object(try await call.tags(of: try call.roomID()).value)])
    }
}

/// `PUT /_matrix/client/v3/user/{userId}/rooms/{roomId}/tags/{tag}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3useruseridroomsroomidtagstag>
extension Endpoint {
    static let setTag = Endpoint(
        .put,
        "/user/{userId}/rooms/{roomId}/tags/{tag}",
        by: .userOrService,
        counts: .request,
        body: .accountData,
        options: .whileSuspended
    ) { call in
        let tag = try call.tag()
        let body = try call.optionalBody()
        if let order = body.field("order"), order.double == nil {
            throw MatrixError.badJSON("order must be a number")
        }
        // Remove a null order, because clients expect a number or no field.
        let members = (JSONValue(body).members ?? []).filter {
            $0.key != "order" || $0.value != .null
        }
        try await call.editTags { tags throws(MatrixError) in
            tags.removeAll { ByteString($0.key) == tag }
            guard tags.count < tagsMax else {
                throw MatrixError.invalidParam("A room may have at most \(tagsMax) tags")
            }
            tags.append(.init(tag.raw, .object(members)))
        }
        return .empty
    }
}

/// `DELETE /_matrix/client/v3/user/{userId}/rooms/{roomId}/tags/{tag}`
/// <https://spec.matrix.org/v1.15/client-server-api/#delete_matrixclientv3useruseridroomsroomidtagstag>
extension Endpoint {
    static let deleteTag = Endpoint(
        .delete,
        "/user/{userId}/rooms/{roomId}/tags/{tag}",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let tag = try call.tag()
        try await call.editTags { tags in tags.removeAll { ByteString($0.key) == tag } }
        return .empty
    }
}

private let tagsMax = 100

extension Call {
    fileprivate func tag() throws(MatrixError) -> ByteString {
        let tag = ByteString(path("tag"))
        guard (1...255).contains(tag.utf8.count) else {
            throw .invalidParam("A tag must be 1 to 255 bytes long")
        }
        return tag
    }

    fileprivate func tags(of roomID: RoomID) async throws -> Stored<[JSONValue.Member]> {
        let stored = try await ownAccount().storedAccountData("m.tag", in: roomID)
        let content = stored.value.flatMap { try? JSONValue(parsing: $0) }
        return Stored(value: content?["tags"]?.members ?? [], index: stored.index)
    }

    fileprivate func editTags(
        _ edit: (inout [JSONValue.Member]) throws(MatrixError) -> Void
    ) async throws {
        let user = try ownUser()
        let roomID = try roomID()
        try await gateway.retryingOnConflict {
            let before = try await tags(of: roomID)
            var tags = before.value
            try edit(&tags)
            guard tags != before.value else { return }
            let content = (["tags": .object(tags)] as JSONValue).serialized()
            guard content.count <= settings.limits.accountDataBodyBytes else {
                throw MatrixError.tooLarge("The tags of this room exceed the total size limit")
            }
            try await perform(
                .setAccountData(
                    SetAccountData(
                        userID: user,
                        roomID: roomID,
                        type: "m.tag",
                        content: content,
                        replacing: before.index
                    )
                ),
                in: session.partition
            )
        }
    }
}
