package import MatrixModel

/// What a client wants to find in its syncs (Client-Server API, "Filtering"). `event_fields` is
/// checked and otherwise ignored: whole events are always allowed.
package struct SyncFilter: Hashable, Sendable {
    package var accountData = EventFilter.everything
    package var presence = EventFilter.everything
    /// Rooms the whole answer is limited to.
    package var rooms: Set<RoomID>?
    package var notRooms: Set<RoomID> = []
    package var includeLeave = false
    package var timeline = EventFilter.everything
    package var state = EventFilter.everything
    package var ephemeral = EventFilter.everything
    package var roomAccountData = EventFilter.everything
    /// Events come with all that other servers are told of them (`event_format: federation`).
    package var wantsEnvelopes = false

    package static let none = SyncFilter()

    package init() {}

    package func permits(room: RoomID) -> Bool {
        if notRooms.contains(room) { return false }
        return rooms?.contains(room) ?? true
    }

    package var lazyLoadMembers: Bool { state.lazyLoadMembers }
    /// Asked for under `timeline` by the specification, under `state` or `room` by some clients.
    package var unreadThreadNotifications: Bool {
        timeline.unreadThreadNotifications || state.unreadThreadNotifications
    }

    /// A filter as stored or given in the query.
    package init(parsing view: JSONView) throws(MatrixError) {
        guard view.isObject else { throw .badJSON("A filter must be a JSON object") }
        _ = try view.wishes("event_fields")
        switch try view.text("event_format") {
        case nil, "client": break
        case "federation": wantsEnvelopes = true
        default: throw .badJSON("event_format must be client or federation")
        }
        accountData = try EventFilter(parsing: view.field("account_data"))
        presence = try EventFilter(parsing: view.field("presence"))
        guard let room = try view.object("room") else { return }
        rooms = try room.ids("rooms")
        notRooms = try room.ids("not_rooms") ?? []
        includeLeave = try room.flag("include_leave") ?? false
        timeline = try EventFilter(parsing: room.field("timeline"))
        state = try EventFilter(parsing: room.field("state"))
        ephemeral = try EventFilter(parsing: room.field("ephemeral"))
        roomAccountData = try EventFilter(parsing: room.field("account_data"))
    }

    /// As `EventFilter.checkIDs`, for all of it.
    package func checkIDs() throws(MatrixError) {
        try MatrixError.checkIDs(rooms, notRooms)
        for filter in [accountData, presence, timeline, state, ephemeral, roomAccountData] {
            try filter.checkIDs()
        }
    }
}
