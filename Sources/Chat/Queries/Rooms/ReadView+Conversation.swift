import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// The text of an `m.room.message` event after its latest edit.
package struct TextMessage: Sendable {
    package let eventID: EventID
    package let sender: UserID
    package let timestamp: WallTime
    package let threadRoot: EventID?
    package let body: String
    /// The edit that supplied `body`, if any.
    package let editID: EventID?
    /// The positions of the event and of the edit that supplied `body`, if any.
    let positions: [StreamPosition]
}

/// Reads conversations as plain text, for the assistant and for agents.
extension ReadView {
    /// The maximum number of rows that one call of `conversation` scans.
    private static let conversationRowsMax = 1_000
    /// The size of the events and edits after which one call stops reading.
    private static let conversationBytesMax = 1 << 20

    /// Returns up to `limit` messages that a user may see and does not ignore, newest first.
    ///
    /// The scan is limited in rows and in bytes, so it can return fewer messages than exist.
    ///
    /// - Parameter thread: The root of a thread. Only the root and its replies are returned.
    /// - Throws: `MatrixError.forbidden` if the user may not read the room.
    package func conversation(
        in roomID: RoomID,
        thread: EventID?,
        before end: StreamPosition = .end,
        limit: Int,
        by requester: Requester
    ) throws(MatrixError) -> [TextMessage] {
        try mappingErrors {
            let access = try access(roomID, requester)
            let aggregation = try aggregation(access, requester)
            let (rows, ignored) = (access.rows, try aggregation.ignored())
            var found: [TextMessage] = []
            var (rowsLeft, bytesLeft) = (Self.conversationRowsMax, Self.conversationBytesMax)
            func take(_ event: RenderedEvent?) throws -> Bool {
                if let event, access.permits(event), !ignored.contains(event.sender),
                    let message = try Self.text(of: event, aggregation, bytesLeft: &bytesLeft)
                {
                    found.append(message)
                }
                rowsLeft -= 1
                bytesLeft -= event?.members.count ?? 0
                return found.count < limit && rowsLeft > 0 && bytesLeft > 0
            }
            guard let thread else {
                try access.timeline(from: .zero, to: end, reverse: true) {
                    // Edits are skipped without decryption, so they do not use up the limit in bytes.
                    let isText =
                        $0.header?.hasType("m.room.message") == true
                        && $0.header?.relationStatus?.relation?.kind != Relation.replacement
                    return try take(isText ? $0.render() : nil)
                }
                return found
            }
            guard let root = try rows.event(thread), root.position < end.raw else { return [] }
            let (keys, start) = (rows.reader.keys, StreamPosition(root.position))
            try rows.reader.rows(
                keys.relations(rows.room.number, start),
                to: keys.relation(rows.room.number, start, end),
                reverse: true
            ) { key, row in
                guard let position = key.u64() else { return false }
                let isReply = row.kind == Relation.thread && row.parent == start
                return try take(isReply ? rows.event(at: StreamPosition(position)) : nil)
            }
            if found.count < limit, bytesLeft > 0 { _ = try take(root) }
            return found
        }
    }

    /// Returns the messages that contain all words of `query`, best match first.
    ///
    /// - Parameter rooms: The rooms to search, or nil for all of the user's rooms.
    package func messages(
        matching query: String,
        in rooms: [RoomID]?,
        by requester: Requester
    ) async throws -> [(roomID: RoomID, message: TextMessage)] {
        let criteria: JSONValue = ["search_term": .string(query), "keys": ["content.body"]]
        let request = try SearchRequest(
            parsing: JSONDocument(parsing: criteria.serialized()).root,
            nextBatch: nil
        )
        let response = try JSONValue(parsing: await search(request, only: rooms, by: requester))
        var bytesLeft = Self.conversationBytesMax
        return try (response["results"]?.elements ?? []).compactMap { hit in
            guard bytesLeft > 0,
                let roomID = hit["result"]?["room_id"]?.string.flatMap({ RoomID($0) }),
                let eventID = hit["result"]?["event_id"]?.string.flatMap({ EventID($0) })
            else { return nil }
            let access = try access(roomID, requester)
            guard let event = try access.rows.event(eventID) else { return nil }
            return try Self.text(of: event, aggregation(access, requester), bytesLeft: &bytesLeft)
                .map { (roomID, $0) }
        }
    }

    /// Returns the position of an event, or throws a 404 error if the user may not see the event.
    package func position(
        of eventID: EventID,
        in roomID: RoomID,
        by requester: Requester
    ) throws(MatrixError) -> StreamPosition {
        try mappingErrors {
            let access = try access(roomID, requester)
            guard let event = try access.rows.event(eventID), access.permits(event) else {
                throw MatrixError.notFound("The room has no event with this ID.")
            }
            return StreamPosition(event.position)
        }
    }

    /// Returns the name of a room, or nil if it has none or the user may not read it.
    package func name(of roomID: RoomID, by requester: Requester) -> String? {
        let content = try? stateEvent(
            roomID: roomID,
            type: "m.room.name",
            stateKey: "",
            format: nil,
            by: requester
        )
        return content.flatMap { try? JSONValue(parsing: $0)["name"]?.string }
    }

    /// Returns nil for an edit, and for an event that has no text, for example after a redaction.
    static func text(
        of event: RenderedEvent,
        _ aggregation: Aggregation,
        bytesLeft: inout Int
    ) throws -> TextMessage? {
        guard event.type == "m.room.message", !event.isState,
            let content = try? JSONDocument(parsing: event.content).root,
            content["m.relates_to"]?["rel_type"]?.isString("m.replace") != true,
            content["body"] != nil
        else { return nil }
        let (edit, editBytes) = try aggregation.latestEdit(of: event)
        bytesLeft -= editBytes
        let fields = SearchFields(type: event.type, content: (edit ?? event).content)
        guard let body = fields.all.first else { return nil }
        return TextMessage(
            eventID: event.eventID,
            sender: event.sender,
            timestamp: event.timestamp,
            threadRoot: event.threadRoot,
            body: body,
            editID: edit?.eventID,
            positions: [event, edit].compactMap { $0.map { StreamPosition($0.position) } }
        )
    }

    /// Returns those of a room's messages that every reader of the room's next event may see.
    ///
    /// Depending on the current history visibility, these readers include invited users, users who
    /// join later, or all users.
    package func visibleToAllReaders(
        _ messages: [TextMessage],
        in roomID: RoomID
    ) throws(MatrixError) -> [TextMessage] {
        try mappingErrors {
            guard let rows = try rows(of: roomID) else { return [] }
            let visibilities = try rows.visibilities()
            let current = visibilities.last?.value ?? .shared
            // These events are hidden from a user who was not in the room when they were sent.
            let restricted = messages.flatMap(\.positions).map { position in
                let setting = visibilities.last { $0.position < position.raw }?.value ?? .shared
                return (position: position, setting: setting)
            }
            .filter {
                !$0.setting.permits(membership: .leave, joinsLater: current != .worldReadable)
            }
            var hidden: Set<StreamPosition> = []
            if current.permits(membership: .leave, joinsLater: true) {
                hidden = Set(restricted.map { $0.position })
            } else if !restricted.isEmpty {
                for member in try room(roomID)?.currentMembers() ?? [] {
                    let history = try rows.memberships(of: member)
                    let latest = history.last?.value ?? .leave
                    guard current.permits(membership: latest, joinsLater: false) else { continue }
                    for (position, setting) in restricted {
                        let earlier = history.last { $0.position < position.raw }?.value ?? .leave
                        if !setting.permits(membership: earlier, joinsLater: true) {
                            hidden.insert(position)
                        }
                    }
                }
            }
            return messages.filter { hidden.isDisjoint(with: $0.positions) }
        }
    }

    /// Returns whether a room's partition stores a result for a command, which proves that the
    /// command was executed.
    package func hasResult(to command: CommandID, in roomID: RoomID) throws(MatrixError) -> Bool {
        try mappingErrors {
            let rows = home(of: roomID)
            return try rows[rows.keys.commandResult(command)] != nil
        }
    }
}
