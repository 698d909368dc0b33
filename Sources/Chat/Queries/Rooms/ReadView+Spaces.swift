import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// The parameters of `GET /rooms/{roomId}/hierarchy`.
package struct HierarchyRequest: Sendable {
    /// The pagination token from the previous page.
    package var from: String?
    package var limit: Int?
    /// The maximum number of levels below the room, or nil for no limit.
    package var depthMax: Int?
    package var isSuggestedOnly = false
    package init() {}
}

/// A child room of a space, from an `m.space.child` event.
struct SpaceChild {
    let roomID: RoomID
    let event: RenderedEvent
    /// The sort key. Children without one sort last.
    let order: String?
    let isSuggested: Bool

    /// Returns nil if `via` lists no server, which is how a space removes a child.
    init?(_ event: RenderedEvent) {
        guard let key = event.stateKey, let roomID = RoomID(key.raw),
            let content = try? JSONDocument(parsing: event.content).root,
            let servers = content["via"]?.elements,
            servers.contains(where: { $0.string != nil })
        else { return nil }
        self.roomID = roomID
        self.event = event
        order = content["order"]?.string.flatMap { order in
            let isValid =
                order.utf8.count <= 50 && order.utf8.allSatisfy { (0x20...0x7E).contains($0) }
            return isValid ? order : nil
        }
        isSuggested = content["suggested"]?.bool ?? false
    }

    static func precedes(_ one: SpaceChild, _ other: SpaceChild) -> Bool {
        // This character sorts after every valid `order`.
        let last = "\u{7F}"
        return (one.order ?? last, one.event.timestamp, one.roomID)
            < (other.order ?? last, other.event.timestamp, other.roomID)
    }

    func write(into writer: inout JSONWriter) {
        writer.beginObject()
        writer.key("content")
        writer.raw(event.content)
        writer.member("origin_server_ts", Int64(clamping: event.timestamp.milliseconds))
        writer.member("sender", event.sender)
        writer.member("state_key", roomID)
        writer.member("type", event.type)
        writer.endObject()
    }
}

extension ReadView {
    private static var hierarchyPageMax: Int { 50 }
    /// The cost of visiting a room, in rows.
    private static var hierarchyRoomRows: Int { 10 }
    /// The time for which a traversal is continued. The user's access to the rooms of earlier pages
    /// can change, which would shift the later pages.
    private static var hierarchyWalkMilliseconds: UInt64 { 60_000 }

    /// Returns the rooms of a space and its subspaces that the requester may preview, in
    /// depth-first pre-order.
    ///
    /// A token is the number of preceding rooms, so it is valid on every node. A node continues its
    /// cached traversal if it has one, and otherwise traverses the earlier pages again.
    ///
    /// - Throws: `M_TOO_LARGE` for a page that starts beyond `ReadSettings.hierarchyRowsMax`.
    package func hierarchy(
        _ roomID: RoomID,
        _ request: HierarchyRequest,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let skipped = try offset(request.from)
            let limit = max(1, min(request.limit ?? Self.hierarchyPageMax, Self.hierarchyPageMax))
            let key = HierarchyWalk.Key(
                userID: requester.userID,
                root: roomID,
                depthMax: request.depthMax,
                isSuggestedOnly: request.isSuggestedOnly
            )
            var walk = try walk(for: key, upTo: skipped)
            var shown = 0
            // The rows that a traversal does not read when it skips this page.
            var pageRows = 0
            var hasMore = false
            var writer = JSONWriter(reserving: 16_384)
            writer.beginObject()
            writer.key("rooms")
            writer.beginArray()
            while let (room, depth) = try nextVisibleRoom(of: &walk, for: requester.userID) {
                if shown == limit || writer.bytes.count >= settings.pageBytesMax {
                    hasMore = true
                    break
                }
                walk.visitNext(cost: Self.hierarchyRoomRows)
                let (descends, rowsBefore) = (depth < request.depthMax ?? .max, walk.rowsLeft)
                let children: [SpaceChild] =
                    descends || walk.passed >= skipped
                    ? try self.children(of: room, rowsLeft: &walk.rowsLeft).filter {
                        $0.isSuggested || !request.isSuggestedOnly
                    } : []
                guard walk.rowsLeft >= 0 else { break }
                if !descends {
                    pageRows += rowsBefore - walk.rowsLeft
                } else if room.roomType == "m.space" {
                    let index = applied(store.partition(of: room.roomID))
                    walk.enter(room.roomID, at: depth, children.map(\.roomID), asOf: index)
                }
                walk.passed += 1
                guard walk.passed > skipped else { continue }
                shown += 1
                write(room, children, into: &writer)
            }
            guard walk.rowsLeft >= 0 || shown > 0 else {
                throw MatrixError.tooLarge(
                    "The space is too large. Set max_depth, or list each subspace separately."
                )
            }
            writer.endArray()
            if hasMore || walk.rowsLeft < 0 { writer.member("next_batch", "o\(walk.passed)") }
            writer.endObject()
            walk.rowsLeft += pageRows
            if hasMore { service.caches.directory.walks.insert(walk, for: key) }
            return writer.finish()
        }
    }

    /// Returns the cached traversal if it has passed at most `skipped` rooms, its spaces are
    /// unchanged and the user may still see the spaces that it is in. Otherwise returns a new one.
    private func walk(for key: HierarchyWalk.Key, upTo skipped: Int) throws -> HierarchyWalk {
        if let walk = service.caches.directory.walks.remove(key), walk.passed <= skipped,
            now() < walk.startedAt.adding(milliseconds: Self.hierarchyWalkMilliseconds),
            walk.spaces.allSatisfy({
                serves($0.roomID) && hasSameEvents($0.roomID, since: $0.index)
            }),
            try walk.path.allSatisfy({ try preview(of: $0, for: key.userID) != nil })
        {
            return walk
        }
        return HierarchyWalk(
            startedAt: now(),
            rowsLeft: settings.hierarchyRowsMax,
            waiting: [(key.root, 0)]
        )
    }

    /// Advances to the next new room that the user may preview, and returns it without visiting it.
    /// Returns nil at the end, or with a negative `rowsLeft` if the budget is exhausted.
    private func nextVisibleRoom(
        of walk: inout HierarchyWalk,
        for userID: UserID
    ) throws -> (room: PublicRoom, depth: Int)? {
        while let (id, depth) = walk.waiting.last {
            if walk.seen.contains(id) {
                walk.waiting.removeLast()
                continue
            }
            if walk.rowsLeft < Self.hierarchyRoomRows {
                walk.rowsLeft = -1
                return nil
            }
            if let room = try preview(of: id, for: userID) { return (room, depth) }
            guard depth > 0 else {
                throw MatrixError.forbidden("You do not have permission to view this room")
            }
            walk.visitNext(cost: Self.hierarchyRoomRows)
        }
        return nil
    }

    /// Returns the summary of a room if the user may see it.
    private func preview(of roomID: RoomID, for userID: UserID) throws -> PublicRoom? {
        try publicSummary(of: roomID).flatMap { try mayPreview(of: $0, userID) ? $0 : nil }
    }

    private func write(
        _ room: PublicRoom,
        _ children: [SpaceChild],
        into writer: inout JSONWriter
    ) {
        writer.beginObject()
        writer.key("children_state")
        writer.beginArray()
        for child in children { child.write(into: &writer) }
        writer.endArray()
        room.writeSummary(into: &writer)
        writer.endObject()
    }

    /// - Parameter rowsLeft: The budget. If it becomes negative, the result is incomplete.
    private func children(of room: PublicRoom, rowsLeft: inout Int) throws -> [SpaceChild] {
        guard room.roomType == "m.space", let rows = try rows(of: room.roomID) else { return [] }
        var found: [SpaceChild] = []
        try rows.currentState(.type("m.space.child")) { scanned in
            let event = try scanned.render()
            if let child = SpaceChild(event) { found.append(child) }
            rowsLeft -= 1 + event.members.count / 1_024
            return rowsLeft >= 0
        }
        return found.sorted(by: SpaceChild.precedes)
    }

    /// Returns whether a user may see a room's summary: the user is a member or may join, or the
    /// room is world-readable. An external account sees only its own rooms.
    func mayPreview(of room: PublicRoom, _ userID: UserID) throws -> Bool {
        if try isJoinedOrInvited(userID, in: room.roomID) { return true }
        if try isExternal(userID) { return false }
        if room.isWorldReadable { return true }
        switch room.joinRule.flatMap({ JoinRule(rawValue: $0) }) {
        case .public, .knock, .knockRestricted: return true
        case .restricted, .invite, .private, nil: break
        }
        return try room.allowedRooms.prefix(100).contains {
            try membership(of: userID, in: $0) == .join
        }
    }

    private func membership(of userID: UserID, in roomID: RoomID) throws -> Membership? {
        try room(roomID)?.membership(of: userID)
    }

    /// Serves `GET /room_summary/{roomIdOrAlias}`.
    package func summary(
        of roomID: RoomID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            guard let room = try preview(of: roomID, for: requester.userID) else {
                throw MatrixError.notFound(
                    "Room not found, or you do not have permission to view it"
                )
            }
            var writer = JSONWriter(reserving: 512)
            writer.beginObject()
            let membership = try membership(of: requester.userID, in: roomID) ?? .leave
            writer.member("membership", membership.name)
            room.writeSummary(into: &writer)
            writer.endObject()
            return writer.finish()
        }
    }
}

extension PublicRoom {
    /// Writes the directory fields and the fields that a client needs in order to join.
    fileprivate func writeSummary(into writer: inout JSONWriter) {
        if !allowedRooms.isEmpty {
            writer.key("allowed_room_ids")
            writer.array { for room in allowedRooms { $0.string(room) } }
        }
        if let encryption {
            writer.member("encryption", encryption)
            // Older versions of Element expect this name.
            writer.member("im.nheko.summary.encryption", encryption)
        }
        writer.member("im.nheko.summary.room_version", version)
        writer.member("room_version", version)
        writeMembers(into: &writer)
    }
}
