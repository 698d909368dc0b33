package import MatrixModel

/// A client's filter for `/sync` (Client-Server API, "Filtering"). `event_fields` is validated and
/// then ignored, because a server may always return complete events.
///
/// It is an immutable class, because a copy of a structure would retain about 50 collections.
package final class SyncFilter: Sendable {
    package let accountData: EventFilter
    package let presence: EventFilter
    /// The rooms to which the whole response is limited.
    package let rooms: Set<RoomID>?
    package let notRooms: Set<RoomID>
    package let includeLeave: Bool
    package let timeline: EventFilter
    package let state: EventFilter
    package let ephemeral: EventFilter
    package let roomAccountData: EventFilter
    /// Whether events are returned in the federation format (`event_format: federation`).
    package let wantsEnvelopes: Bool

    package static let none = SyncFilter()

    /// Creates a filter that restricts only the given parts of each room.
    package init(
        timeline: EventFilter = .everything,
        state: EventFilter = .everything,
        ephemeral: EventFilter = .everything
    ) {
        accountData = .everything
        presence = .everything
        rooms = nil
        notRooms = []
        includeLeave = false
        self.timeline = timeline
        self.state = state
        self.ephemeral = ephemeral
        roomAccountData = .everything
        wantsEnvelopes = false
    }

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
        case nil, "client": wantsEnvelopes = false
        case "federation": wantsEnvelopes = true
        default: throw .badJSON("event_format must be client or federation")
        }
        accountData = try EventFilter(parsing: view.field("account_data"))
        presence = try EventFilter(parsing: view.field("presence"))
        let room = try view.object("room")
        rooms = try room?.ids("rooms")
        notRooms = try room?.ids("not_rooms") ?? []
        includeLeave = try room?.flag("include_leave") ?? false
        timeline = try EventFilter(parsing: room?.field("timeline"))
        state = try EventFilter(parsing: room?.field("state"))
        ephemeral = try EventFilter(parsing: room?.field("ephemeral"))
        roomAccountData = try EventFilter(parsing: room?.field("account_data"))
    }

    /// Applies `EventFilter.checkIDs` to every part of the filter.
    package func checkIDs() throws(MatrixError) {
        try MatrixError.checkIDs(rooms, notRooms)
        for filter in [accountData, presence, timeline, state, ephemeral, roomAccountData] {
            try filter.checkIDs()
        }
    }
}
