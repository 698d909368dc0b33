import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries

/// The commands that list and inspect rooms.
extension AdminCommands {
    func listRooms(_ request: RoomListRequest) throws(AdminFailure) -> RoomListResponse {
        let paging = try Paging(search: request.search, after: request.after, limit: request.limit)
        let page = try waiting { [gateway] in
            let policy = try await gateway.reading.latestRetention().policy
            return try await gateway.reading.latestOfAll().roomPage(
                matching: paging.search,
                after: paging.after.map { RoomID(trusted: $0) },
                limit: paging.limit,
                under: policy
            )
        }
        return RoomListResponse(rooms: page.items.map { summary(of: $0) }, next: page.next?.raw)
    }

    func showRoom(_ request: RoomShowRequest) throws(AdminFailure) -> RoomDetailsResponse {
        let paging = try Paging(search: nil, after: request.after, limit: request.limit)
        let name = request.roomID
        let missing = MatrixError.notFound(
            "Room \(String(name.unicodeScalars.prefix(255))) was not found."
        )
        let (room, aliases, members) = try waiting { [gateway] in
            let policy = try await gateway.reading.latestRetention().policy
            let shared = try await gateway.reading.latestOfShared()
            guard let roomID = try shared.roomID(named: name) else { throw missing }
            let view = try await gateway.reading.latest([roomID])
            guard let room = try view.metadata(of: roomID, under: policy) else { throw missing }
            let after = paging.after.map { UserID(trusted: $0) }
            let members = try view.memberPage(of: room, after: after, limit: paging.limit)
            return (room, try view.aliases(of: roomID), members)
        }
        var response = RoomDetailsResponse(
            summary: summary(of: room),
            partition: "\(gateway.node.map.partition(of: room.roomID).raw)",
            version: room.row.version,
            creator: room.row.creator.raw,
            published: room.head.isPublic,
            aliases: aliases.sorted().map(\.raw)
        )
        response.members = members.items.map {
            RoomMemberSummary(userID: $0.userID, membership: $0.membership)
        }
        response.next = members.next?.raw
        return response
    }

    private func summary(of room: RoomMetadata) -> RoomSummary {
        let partition = gateway.node.map.partition(of: room.roomID)
        var summary = RoomSummary(roomID: room.roomID)
        summary.name = room.name
        summary.alias = room.alias
        summary.joinedMembers = Int64(room.head.counts.joined)
        // A room's events form one chain, so the depth of the newest event is their number.
        summary.events = Int64(clamping: room.head.depth)
        summary.encrypted = room.isEncrypted
        summary.region = gateway.node.topology().region(of: partition)
        summary.retention = Lifetime.text(room.lifetime)
        summary.held = room.isHeld
        summary.erased = room.isErased
        return summary
    }
}
