package import MatrixModel
package import Primitives

/// A client's filter for events (Client-Server API, `EventFilter` and `RoomEventFilter`).
package struct EventFilter: Hashable, Sendable {
    /// The maximum number of events, capped at `limitMax`, or nil if the client gave none.
    package var limit: Int?
    package var types: TypeList?
    package var notTypes = TypeList([])
    package var senders: Set<UserID>?
    package var notSenders: Set<UserID> = []
    package var rooms: Set<RoomID>?
    package var notRooms: Set<RoomID> = []
    /// If set, only events whose content has (true) or lacks (false) a `url` match.
    package var containsURL: Bool?
    package var lazyLoadMembers = false
    package var includeRedundantMembers = false
    package var unreadThreadNotifications = false

    package static let limitMax = 1_000
    package static let everything = EventFilter()

    package init() {}

    /// Whether no event can match, because the list of types, senders or rooms is empty.
    package var matchesNothing: Bool {
        types?.isEmpty == true || senders?.isEmpty == true || rooms?.isEmpty == true
    }

    /// Whether every event matches, apart from any restriction on rooms.
    package var matchesAllEvents: Bool {
        types == nil && notTypes.isEmpty && senders == nil && notSenders.isEmpty
            && containsURL == nil
    }

    /// The cost of filtering one event, measured in scanned rows.
    package var rowCost: Int { 1 + patternCount / 8 }

    /// The number of wildcard patterns, each of which is tested against the type of every event.
    package var patternCount: Int { notTypes.patternCount + (types?.patternCount ?? 0) }

    package func permits(room: RoomID) -> Bool {
        if notRooms.contains(room) { return false }
        return rooms?.contains(room) ?? true
    }

    package func permits(type: ByteString) -> Bool {
        if notTypes.contains(type) { return false }
        return types?.contains(type) ?? true
    }

    package func permits(sender: UserID) -> Bool {
        if notSenders.contains(sender) { return false }
        return senders?.contains(sender) ?? true
    }

    /// Returns whether the type and sender match. Ignores `containsURL`, which needs the content.
    package func permits(type: ByteString, sender: UserID) -> Bool {
        matchesAllEvents || permits(type: type) && permits(sender: sender)
    }

    /// Returns whether the JSON content of an event satisfies `containsURL`.
    package func permits(content: ArraySlice<UInt8>) -> Bool {
        guard let containsURL else { return true }
        let root = try? JSONDocument(parsing: content).root
        return (root?["url"]?.string != nil) == containsURL
    }

    /// Returns whether an event matches, apart from any restriction on rooms.
    package func permits(_ event: RenderedEvent) -> Bool {
        permits(type: event.type, sender: event.sender) && permits(content: event.content)
    }

    /// Returns whether ephemeral events of a type are wanted for a room. They contain no `url`.
    package func permits(ephemeral type: ByteString, in room: RoomID) -> Bool {
        !matchesNothing && containsURL != true && permits(room: room) && permits(type: type)
    }

    /// Returns the matching items, up to the limit. Account data has no sender, so it matches no
    /// list of senders.
    package func select(_ items: [AccountDataItem]) -> [AccountDataItem] {
        guard senders == nil else { return [] }
        return limited(items.filter { permits(type: $0.type) && permits(content: $0.content[...]) })
    }

    /// Returns the last `limit` events, or all of them if the filter has no limit.
    package func limited<Event>(_ events: [Event]) -> [Event] {
        limit.map { Array(events.suffix($0)) } ?? events
    }
}

extension EventFilter {
    /// The maximum number of entries in a filter list. `textBytesMax` limits the size of each
    /// entry.
    static let entriesMax = 1_000
    static let textBytesMax = 1_024
    /// The maximum number of wildcard patterns in one list of types. Each pattern is tested against
    /// every event.
    package static let patternsMax = 50

    /// - Parameter view: A JSON object, or nil for a filter that matches everything.
    package init(parsing view: JSONView?) throws(MatrixError) {
        guard let view else { return }
        guard view.isObject else { throw .badJSON("A filter must be a JSON object") }
        if let limit = try view.integer("limit") {
            guard limit >= 0 else { throw .badJSON("limit must be a non-negative integer") }
            self.limit = Int(min(limit, Int64(Self.limitMax)))
        }
        types = try view.typeList("types")
        notTypes = try view.typeList("not_types") ?? TypeList([])
        senders = try view.ids("senders")
        notSenders = try view.ids("not_senders") ?? []
        rooms = try view.ids("rooms")
        notRooms = try view.ids("not_rooms") ?? []
        containsURL = try view.flag("contains_url")
        lazyLoadMembers = try view.flag("lazy_load_members") ?? false
        includeRedundantMembers = try view.flag("include_redundant_members") ?? false
        let isNamed = view.field("unread_thread_notifications") != nil
        unreadThreadNotifications =
            try view.flag(
                isNamed
                    ? "unread_thread_notifications"
                    : "org.matrix.msc3773.unread_thread_notifications"
            ) ?? false
    }
}

extension EventFilter {
    /// Throws if the filter contains an invalid user ID or room ID. This is separate from parsing,
    /// so that filters stored before the check existed remain usable.
    package func checkIDs() throws(MatrixError) {
        try MatrixError.checkIDs(senders, notSenders)
        try MatrixError.checkIDs(rooms, notRooms)
    }
}

extension MatrixError {
    static func checkIDs<ID: MatrixIdentifier>(
        _ wanted: Set<ID>?,
        _ unwanted: Set<ID>
    ) throws(MatrixError) {
        guard unwanted.union(wanted ?? []).allSatisfy({ ID($0.raw) != nil }) else {
            throw .invalidParam("The filter contains an invalid user ID or room ID")
        }
    }
}

extension JSONView {
    /// Parses a list of strings in a filter, and enforces the limits on its length and on each
    /// string.
    func filterStrings(_ name: StaticString) throws(MatrixError) -> [String]? {
        guard let texts = try texts(name) else { return nil }
        guard texts.count <= EventFilter.entriesMax,
            texts.allSatisfy({ $0.utf8.count <= EventFilter.textBytesMax })
        else { throw .badJSON("\(name) has too many entries or an entry that is too long") }
        return texts
    }

    /// Parses a list of identifiers without validating them. A malformed one matches nothing.
    func ids<ID: MatrixIdentifier>(_ name: StaticString) throws(MatrixError) -> Set<ID>? {
        try filterStrings(name).map { Set($0.map(ID.init(trusted:))) }
    }

    fileprivate func typeList(_ name: StaticString) throws(MatrixError) -> TypeList? {
        guard let list = try filterStrings(name).map(TypeList.init) else { return nil }
        guard list.patternCount <= EventFilter.patternsMax else {
            throw .badJSON(
                "\(name) may contain at most \(EventFilter.patternsMax) wildcard patterns"
            )
        }
        return list
    }
}
