import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Queries
import UnicodeText

/// The commands that list and inspect rooms.
extension AdminCommands {
    func listRooms(_ request: RoomListRequest) throws -> RoomListResponse {
        let paging = try Paging(search: request.search, after: request.after, limit: request.limit)
        let inactivity = try Paging.inactivity(days: request.inactiveDays)
        return try waiting { [gateway] in
            let policy = try await gateway.reading.latestRetention().policy
            let (view, now) = (
                try await gateway.reading.latestOfAll(.confirmedIfReachable), gateway.time
            )
            let found = try rooms(matching: paging.search, in: view).filter { room in
                if let kind = request.kind, try room.kind() != kind { return false }
                if let inactivity, try room.lastActivity().adding(milliseconds: inactivity) > now {
                    return false
                }
                return try request.withoutAdministrator != true
                    || view.metadata(of: room.roomID)?.needsAdministrator() == true
            }
            let page = try paging.page(of: found, descending: request.descending == true) { room in
                let id = room.roomID
                return switch request.sort ?? .id {
                case .id: ListPosition(id)
                case .name: ListPosition(id, name: try room.name())
                case .members: ListPosition(id, number: try room.joinedCount())
                case .events: ListPosition(id, number: try room.eventCount())
                case .activity: ListPosition(id, number: try room.lastActivity().milliseconds)
                }
            }
            let items = try page.items.compactMap { try view.metadata(of: $0.roomID) }
                .map { try summary(of: $0, under: policy) }
            return RoomListResponse(rooms: items, total: found.count, next: page.next)
        }
    }

    /// Returns the rooms whose name or main alias contains all terms of `search`. A complete alias
    /// or room ID selects only its room.
    private func rooms(matching search: String, in view: ReadView) throws -> [ListedRoom] {
        if let named = try view.roomID(named: search) {
            return try view.metadata(of: named) == nil ? [] : [view.listedRoom(named)]
        }
        let query = SearchQuery(search)
        return try view.listedRooms().filter { try query.isEmpty || $0.matches(query) }
    }

    func showRoom(_ request: RoomShowRequest) throws -> RoomDetailsResponse {
        let paging = try Paging(search: nil, after: request.after, limit: request.limit)
        let name = request.roomID
        let missing = MatrixError.notFound(
            "Room \(String(name.unicodeScalars.prefix(255))) was not found."
        )
        return try waiting { [gateway] in
            let policy = try await gateway.reading.latestRetention().policy
            let shared = try await gateway.reading.latestOfShared()
            guard let roomID = try shared.roomID(named: name) else { throw missing }
            let groups = try await gateway.reading.latestGroups()
            let links = try groups.links(to: roomID)
            let view = try await gateway.reading.latest([roomID])
            guard let room = try view.metadata(of: roomID) else { throw missing }
            var response = RoomDetailsResponse(
                summary: try summary(of: room, under: policy),
                partition: "\(gateway.node.map.partition(of: roomID).raw)",
                version: room.row.version,
                creator: room.row.creator.raw,
                published: room.head.isPublic,
                aliases: try view.aliases(of: roomID).sorted().map(\.raw)
            )
            response.joinRule = try room.state.joinRules().rule?.rawValue
            response.administrators = try room.state.administrators().map(\.raw)
            response.groups = links.map {
                RoomGroupSummary(name: $0.group.name, powerLevel: Int64($0.row.powerLevel))
            }
            let after = paging.after.map { UserID(trusted: $0) }
            let members = try room.members(after: after, limit: paging.limit + 1)
            response.members = members.prefix(paging.limit).map {
                let name = try? view.account($0.userID)?.profile().displayName
                var member = RoomMemberSummary(
                    userID: $0.userID,
                    membership: $0.membership,
                    displayName: name
                )
                member.group = try? groups.groups(of: $0.userID, among: links.map(\.group)).first?
                    .name
                return member
            }
            if members.count > paging.limit { response.next = response.members.last?.userID.raw }
            return response
        }
    }

    private func summary(of room: RoomMetadata, under policy: RetentionPolicy) throws -> RoomSummary
    {
        let partition = gateway.node.map.partition(of: room.roomID)
        var summary = RoomSummary(roomID: room.roomID, kind: try room.state.kind())
        summary.name = try room.name()
        summary.alias = try room.alias()
        summary.lastActiveAt = Int64(clamping: try room.lastActivity().milliseconds)
        summary.joinedMembers = Int64(room.head.counts.joined)
        // A room's events form one chain, so the depth of the newest event is their number.
        summary.events = Int64(clamping: room.head.depth)
        summary.encrypted = try room.state.isEncrypted()
        summary.region = gateway.node.topology().region(of: partition)
        summary.retention = Lifetime.text(try room.lifetime(under: policy))
        summary.held = try room.isHeld()
        summary.archived = try room.state.isArchived()
        summary.erased = room.state.isErased
        return summary
    }
}

extension RoomMetadata {
    fileprivate func needsAdministrator() throws -> Bool {
        try head.counts.joined > 0 && !state.isErased && state.kind() != .direct
            && !state.isArchived()
            && state.administrators().isEmpty && state.replacement() == nil
    }
}
