package import MatrixModel
package import Primitives

/// Which events somebody asked for (Client-Server API, `EventFilter` and `RoomEventFilter`).
package struct EventFilter: Hashable, Sendable {
    /// Never above `limitMax`; nil when the client named none.
    package var limit: Int?
    package var types: TypeList?
    package var notTypes = TypeList([])
    package var senders: Set<UserID>?
    package var notSenders: Set<UserID> = []
    package var rooms: Set<RoomID>?
    package var notRooms: Set<RoomID> = []
    /// Only events whose content has (true) or lacks (false) a `url`.
    package var containsURL: Bool?
    package var lazyLoadMembers = false
    package var includeRedundantMembers = false
    package var unreadThreadNotifications = false

    package static let limitMax = 1_000
    package static let everything = EventFilter()

    package init() {}

    /// Nothing can pass: asked for no types, senders or rooms at all.
    package var isClosed: Bool {
        types?.isEmpty == true || senders?.isEmpty == true || rooms?.isEmpty == true
    }

    /// Every event of every sender passes, rooms aside.
    package var isOpen: Bool {
        types == nil && notTypes.isEmpty && senders == nil && notSenders.isEmpty
            && containsURL == nil
    }

    /// What it costs to judge one event, in rows passed over.
    package var rowCost: Int {
        1 + (notTypes.patternCount + (types?.patternCount ?? 0)) / 8
    }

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

    /// `containsURL` aside: it needs the content.
    package func permits(type: ByteString, sender: UserID) -> Bool {
        isOpen || permits(type: type) && permits(sender: sender)
    }
}

extension EventFilter {
    /// Longest list a filter may hold, and longest text in one.
    static let entriesMax = 1_000
    static let textBytesMax = 1_024
    /// Most entries with a `*` in one list of types: each is tried on every event.
    package static let patternsMax = 50

    /// - Parameter view: an object; nil means no wishes.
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
    /// Refuses what names no user or room. Filters that were stored before this was asked stay good.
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
    /// A list of texts in a filter, of bounded length.
    func wishes(_ name: StaticString) throws(MatrixError) -> [String]? {
        guard let texts = try texts(name) else { return nil }
        guard texts.count <= EventFilter.entriesMax,
            texts.allSatisfy({ $0.utf8.count <= EventFilter.textBytesMax })
        else { throw .badJSON("\(name) has too many entries or an entry that is too long") }
        return texts
    }

    /// Parses a list of identifiers without validating them. A malformed one matches nothing.
    func ids<ID: MatrixIdentifier>(_ name: StaticString) throws(MatrixError) -> Set<ID>? {
        try wishes(name).map { Set($0.map(ID.init(trusted:))) }
    }

    fileprivate func typeList(_ name: StaticString) throws(MatrixError) -> TypeList? {
        guard let list = try wishes(name).map(TypeList.init) else { return nil }
        guard list.patternCount <= EventFilter.patternsMax else {
            throw .badJSON(
                "\(name) may contain at most \(EventFilter.patternsMax) wildcard patterns"
            )
        }
        return list
    }
}
