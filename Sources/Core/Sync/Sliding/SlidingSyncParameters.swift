package import MatrixModel
package import Primitives

/// The body of a sliding sync request (MSC4186, with the field names that clients use). It selects
/// rooms and the data to return for them. Every request contains all parameters.
package struct SlidingSyncParameters: Hashable, Sendable {
    /// The required state and the timeline limit for a room.
    package struct Detail: Hashable, Sendable {
        package var required: RequiredState
        package var timelineLimit: Int
        package init(required: RequiredState, timelineLimit: Int) {
            self.required = required
            self.timelineLimit = timelineLimit
        }

        /// Creates the detail that satisfies all of `details`.
        package init(unionOf details: [Detail]) {
            self.init(
                required: RequiredState(unionOf: details.map(\.required)),
                timelineLimit: details.map(\.timelineLimit).max() ?? 0
            )
        }
    }

    /// A filtered list of rooms, of which the client requests some ranges.
    package struct List: Hashable, Sendable {
        package var name: ByteString
        /// The requested ranges of positions in the list, which is ordered by latest activity.
        package var ranges: [ClosedRange<Int>]
        package var detail: Detail
        package var filter: RoomListFilter

        package func includes(_ position: Int) -> Bool { ranges.contains { $0.contains(position) } }
    }

    /// A subscription to one room, independent of any list.
    package struct Subscription: Hashable, Sendable {
        package var roomID: RoomID
        package var detail: Detail
    }

    /// The lists and rooms to which an extension applies. A nil set selects all of those in the
    /// response.
    package struct Scope: Hashable, Sendable {
        package var lists: Set<ByteString>?
        package var rooms: Set<RoomID>?
    }

    /// The parameters of the to-device extension.
    package struct ToDevice: Hashable, Sendable {
        package var since: String?
        package var limit: Int
    }

    /// The `conn_id`, which distinguishes the concurrent connections of one device.
    package var connection: ByteString = ""
    package var lists: [List] = []
    package var subscriptions: [Subscription] = []
    package var toDevice: ToDevice?
    package var wantsKeys = false
    package var accountData: Scope?
    package var receipts: Scope?
    package var typing: Scope?

    package static let listsMax = 64
    static let rangesMax = 64
    static let subscriptionsMax = 1_000
    static let positionEnd = 1 << 20

    package init() {}
}

extension SlidingSyncParameters {
    package init(parsing view: JSONView) throws(MatrixError) {
        connection = ByteString(try view.text("conn_id") ?? "")
        try MatrixError.checkKey(connection.raw, "conn_id", code: .invalidParam)
        let tooMany = MatrixError.tooLarge(
            "A request may contain at most \(Self.listsMax) lists and \(Self.subscriptionsMax) room subscriptions"
        )
        var states = RequiredStates()
        if let wanted = try view.object("lists") {
            for member in wanted.members {
                guard lists.count < Self.listsMax else { throw tooMany }
                lists.append(try List(ByteString(member.key), member.value, &states))
            }
        }
        if let wanted = try view.object("room_subscriptions") {
            for member in wanted.members {
                guard subscriptions.count < Self.subscriptionsMax else { throw tooMany }
                try MatrixError.checkKey(
                    member.key,
                    "A room ID in room_subscriptions",
                    code: .invalidParam
                )
                let detail = try Detail(parsing: member.value, &states)
                // A malformed room ID matches no room.
                let roomID = RoomID(trusted: member.key)
                subscriptions.append(Subscription(roomID: roomID, detail: detail))
            }
        }
        guard let extensions = try view.object("extensions") else { return }
        if let parameters = try extensions.enabled("to_device") {
            let limit = try parameters.integer("limit") ?? .max
            let since = try parameters.text("since")
            try MatrixError.checkKey(since ?? "", "since", code: .invalidParam)
            toDevice = ToDevice(since: since, limit: Int(max(limit, 1)))
        }
        wantsKeys = try extensions.enabled("e2ee") != nil
        accountData = try extensions.enabled("account_data").map(Scope.init(parsing:))
        receipts = try extensions.enabled("receipts").map(Scope.init(parsing:))
        typing = try extensions.enabled("typing").map(Scope.init(parsing:))
    }
}

/// A parser that reads each distinct `required_state` of a request once. It limits their total
/// size, because a room uses the union of all values that apply to it, and those unions are cached.
private struct RequiredStates {
    private static let pairsMax = 2 * RequiredState.pairsMax
    private static let bytesMax = 16 << 10

    private var known: [[UInt8]: RequiredState] = [:]
    private var pairs = 0
    private var bytes = 0

    mutating func read(_ view: JSONView?) throws(MatrixError) -> RequiredState {
        guard let view else { return .nothing }
        let text = Array(view.rawBytes)
        if view.isArray, let state = known[text] { return state }
        pairs += view.count
        bytes += text.count
        guard pairs <= Self.pairsMax, bytes <= Self.bytesMax else {
            throw .tooLarge(
                "The distinct required_state values of a request may contain at most \(Self.pairsMax) pairs and \(Self.bytesMax) bytes in total"
            )
        }
        let state = try RequiredState(parsing: view)
        known[text] = state
        return state
    }
}

extension SlidingSyncParameters.Detail {
    fileprivate init(parsing view: JSONView, _ states: inout RequiredStates) throws(MatrixError) {
        guard view.isObject else {
            throw .badJSON("Each list and room subscription must be a JSON object")
        }
        let limit = try view.integer("timeline_limit") ?? 0
        guard limit >= 0 else {
            throw .invalidParam("timeline_limit must be a non-negative integer")
        }
        self.init(
            required: try states.read(view.field("required_state")),
            timelineLimit: Int(min(limit, Int64(EventFilter.limitMax)))
        )
    }
}

extension SlidingSyncParameters.List {
    fileprivate init(
        _ name: ByteString,
        _ view: JSONView,
        _ states: inout RequiredStates
    ) throws(MatrixError) {
        detail = try SlidingSyncParameters.Detail(parsing: view, &states)
        self.name = name
        ranges = []
        filter = try RoomListFilter(parsing: view.object("filters"))
        let requested = try view.list("ranges") ?? view.field("range").map { [$0] }
        if requested == nil { ranges = [0...SlidingSyncParameters.positionEnd] }
        for range in requested ?? [] {
            let ends = range.elements.compactMap(\.integer)
            guard ends.count == 2, range.count == 2, ends[0] >= 0, ends[0] <= ends[1] else {
                throw .invalidParam(
                    "Each entry of ranges must be a pair of start index and end index"
                )
            }
            let end = Int64(SlidingSyncParameters.positionEnd)
            ranges.append(Int(min(ends[0], end))...Int(min(ends[1], end)))
        }
        guard name.utf8.count <= identifierBytesMax, ranges.count <= SlidingSyncParameters.rangesMax
        else {
            throw .tooLarge(
                "A list may have a name of at most \(identifierBytesMax) bytes and at most \(SlidingSyncParameters.rangesMax) ranges"
            )
        }
    }
}

extension SlidingSyncParameters.Scope {
    fileprivate init(parsing view: JSONView) throws(MatrixError) {
        func names<Name: ByteStringRepresentable>(
            _ name: StaticString
        ) throws(MatrixError) -> Set<Name>? {
            let names: Set<Name>? = try view.keys(name)
            return names?.contains(Name(trusted: RequiredState.any.raw)) == true ? nil : names
        }
        lists = try names("lists")
        rooms = try names("rooms")
    }

    package var isEverything: Bool { lists == nil && rooms == nil }
}

extension JSONView {
    /// Parses a bounded list of names or identifiers. A malformed identifier matches nothing.
    fileprivate func keys<Key: ByteStringRepresentable>(
        _ name: StaticString
    ) throws(MatrixError) -> Set<Key>? {
        guard let texts = try filterStrings(name) else { return nil }
        for text in texts {
            try MatrixError.checkKey(text, "A string in \(name)", code: .invalidParam)
        }
        return Set(texts.map(Key.init(trusted:)))
    }

    /// Returns an extension's parameters, or nil if the extension is absent or disabled.
    fileprivate func enabled(_ name: StaticString) throws(MatrixError) -> JSONView? {
        guard let parameters = try object(name), try parameters.flag("enabled") == true else {
            return nil
        }
        return parameters
    }
}

/// The `filters` of a sliding sync list, which select its rooms.
package struct RoomListFilter: Hashable, Sendable {
    package var isDirect: Bool?
    package var isEncrypted: Bool?
    package var isInvite: Bool?
    /// The accepted room types, from the create event. A nil element matches rooms without a type.
    package var types: Set<ByteString?>?
    package var notTypes: Set<ByteString?> = []
    /// The tags of which a room must have at least one.
    package var tags: Set<ByteString>?
    package var notTags: Set<ByteString> = []
    /// The spaces of which at least one must have the room as a direct child.
    package var spaces: Set<RoomID>?

    /// Whether the filter needs room state in addition to the account's data.
    package var needsRoomState: Bool { isEncrypted != nil || types != nil || !notTypes.isEmpty }

    /// Whether the filter needs the user's tags or direct chats.
    package var needsAccountData: Bool { isDirect != nil || tags != nil || !notTags.isEmpty }

    package init() {}

    init(parsing view: JSONView?) throws(MatrixError) {
        guard let view else { return }
        isDirect = try view.flag("is_dm")
        isEncrypted = try view.flag("is_encrypted")
        let isInvited = try view.flag("is_invited")
        isInvite = try view.flag("is_invite") ?? isInvited
        types = try view.roomTypes("room_types")
        notTypes = try view.roomTypes("not_room_types") ?? []
        tags = try view.keys("tags")
        notTags = try view.keys("not_tags") ?? []
        spaces = try view.keys("spaces")
    }

    package func permits(tags present: Set<ByteString>) -> Bool {
        notTags.isDisjoint(with: present) && tags?.isDisjoint(with: present) != true
    }

    package func permits(type: ByteString?) -> Bool {
        // A room's type is not bounded and is costly to hash. No filter can contain a longer one.
        guard type?.utf8.count ?? 0 <= identifierBytesMax else { return types == nil }
        if notTypes.contains(type) { return false }
        return types?.contains(type) ?? true
    }
}

extension JSONView {
    /// Parses a bounded list of room types. A nil element stands for rooms without a type.
    package func roomTypes(_ name: StaticString) throws(MatrixError) -> Set<ByteString?>? {
        guard let list = try list(name) else { return nil }
        guard list.count <= EventFilter.entriesMax,
            list.allSatisfy({ $0.isNull || $0.string != nil })
        else {
            throw .badJSON(
                "\(name) must contain at most \(EventFilter.entriesMax) strings or nulls"
            )
        }
        let types = list.map(\.string)
        for type in types {
            try MatrixError.checkKey(type ?? "", "A string in \(name)", code: .invalidParam)
        }
        return Set(types.map { $0.map { ByteString($0) } })
    }
}
