package import MatrixModel

/// A client's filter for `/sync` (Client-Server API, "Filtering"). `event_fields` is validated and
/// then ignored, because a server may always return complete events.
package struct SyncFilter: Hashable, Sendable {
    package var accountData = EventFilter.everything
    package var presence = EventFilter.everything
    /// The rooms to which the whole response is limited.
    package var rooms: Set<RoomID>?
    package var notRooms: Set<RoomID> = []
    package var includeLeave = false
    package var timeline = EventFilter.everything
    package var state = EventFilter.everything
    package var ephemeral = EventFilter.everything
    package var roomAccountData = EventFilter.everything
    /// Whether events are returned in the federation format (`event_format: federation`).
    package var wantsEnvelopes = false

    package static let none = SyncFilter()

    package init() {}

    package func permits(room: RoomID) -> Bool {
        if notRooms.contains(room) { return false }
        return rooms?.contains(room) ?? true
    }

    package var lazyLoadMembers: Bool { state.lazyLoadMembers }
    /// Whether per-thread unread counts are requested. The specification puts the flag under
    /// `timeline`, but some clients put it under `state`.
    package var unreadThreadNotifications: Bool {
        timeline.unreadThreadNotifications || state.unreadThreadNotifications
    }

    /// Parses a stored filter or one given in the query string.
    package init(parsing view: JSONView) throws(MatrixError) {
        guard view.isObject else { throw .badJSON("A filter must be a JSON object") }
        _ = try view.filterStrings("event_fields")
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

    /// Applies `EventFilter.checkIDs` to every part of the filter.
    package func checkIDs() throws(MatrixError) {
        try MatrixError.checkIDs(rooms, notRooms)
        for filter in [accountData, presence, timeline, state, ephemeral, roomAccountData] {
            try filter.checkIDs()
        }
    }
}
