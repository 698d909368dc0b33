import GatewayCore
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// The version, initial state, bans and power levels of the room that replaces an upgraded room.
struct RoomUpgradePlan: Sendable {
    static let tombstone: ByteString = "m.room.tombstone"
    /// The state event types that are transferred, and the tombstone.
    static let types: Set<ByteString> = [
        tombstone, "m.room.avatar", "m.room.canonical_alias", "m.room.encryption",
        "m.room.guest_access", "m.room.history_visibility", "m.room.join_rules", "m.room.name",
        "m.room.power_levels", "m.room.server_acl", "m.room.topic", "m.space.child",
    ]
    /// The number of state events sent with the room's creation, which is one log entry. The
    /// remaining children of a large space are sent afterwards.
    static let initialStatesMax = 100

    let version: RoomVersion
    let creation: [JSONValue.Member]
    let states: [NewRoomRequest.InitialState]
    let banned: [UserID]
    /// The initial and final power levels, or nil if the old room had none. The upgrading user may
    /// need a higher level during creation than afterwards.
    let levels: (first: JSONValue, lasting: JSONValue)?

    init(
        of roomID: RoomID,
        _ transferable: TransferableState,
        to version: RoomVersion,
        by user: UserID
    ) {
        self.version = version
        banned = transferable.banned
        let decided = ["creator", "room_version", "additional_creators", "predecessor"]
        var creation = transferable.creation.members.filter { !decided.contains($0.key) }
        creation.append(.init("predecessor", ["room_id": .string(roomID.raw)]))
        self.creation = creation
        // These are sent after the aliases have moved, or are handled separately.
        let apart = [Self.tombstone, "m.room.canonical_alias", "m.room.power_levels"]
        var states = transferable.states.filter { !apart.contains($0.type) }.map {
            NewRoomRequest.InitialState(type: $0.type, stateKey: $0.stateKey, content: $0.content)
        }
        // Without a guest access event, guests are forbidden, but a new room would allow them by
        // default.
        if !states.contains(where: { $0.type == "m.room.guest_access" }) {
            states.append(
                NewRoomRequest.InitialState(
                    type: "m.room.guest_access",
                    stateKey: "",
                    content: Array(#"{"guest_access":"forbidden"}"#.utf8)
                )
            )
        }
        self.states = states
        levels = transferable.state("m.room.power_levels").map {
            Self.levels($0, transferable.creation, version, user)
        }
    }

    private static func levels(
        _ old: JSONValue,
        _ creation: JSONValue,
        _ version: RoomVersion,
        _ user: UserID
    ) -> (first: JSONValue, lasting: JSONValue) {
        var lasting = old.withNumbers
        var users = lasting["users"] ?? [:]
        guard !version.creatorsAreAboveLevels else {
            // Creators outrank all power levels and must not be listed.
            users[user.raw] = nil
            lasting["users"] = users
            return (lasting, lasting)
        }
        let highest = max(100, lasting.highestNumber)
        let oldVersion = RoomVersion(rawValue: creation["room_version"]?.string ?? "1")
        if oldVersion?.creatorsAreAboveLevels == true {
            // Give the highest level to the creators, who outranked all levels in the old room.
            let others = creation["additional_creators"]?.elements?.compactMap(\.string) ?? []
            users.merge(([user.raw] + others).map { .init($0, .integer(highest)) })
            lasting["users"] = users
        }
        var first = lasting
        users[user.raw] = .integer(highest)
        first["users"] = users
        return (first, lasting)
    }

    /// Returns power levels that allow only moderators to send events and invite. Returns nil if
    /// they already do, or if there are none.
    static func muted(_ levels: JSONValue?) -> JSONValue? {
        guard let old = levels?.withNumbers else { return nil }
        var levels = old
        let floor = max(50, (levels["users_default"]?.integer ?? 0) + 1)
        for key in ["events_default", "invite"] {
            levels[key] = .integer(max(floor, levels[key]?.integer ?? 0))
        }
        return levels == old ? nil : levels
    }
}

extension JSONValue {
    fileprivate var members: [Member] {
        if case .object(let members) = self { members } else { [] }
    }

    /// The power levels with integer values, which newer room versions require. Older versions also
    /// allowed strings.
    fileprivate var withNumbers: JSONValue {
        switch self {
        case .string(let text):
            Int64(text.filter { !$0.isWhitespace }).map(JSONValue.integer) ?? self
        case .double(let number):
            Int64(exactly: number.rounded(.towardZero)).map(JSONValue.integer) ?? self
        case .object(let members): .object(members.map { Member($0.key, $0.value.withNumbers) })
        case .null, .bool, .integer, .array: self
        }
    }

    fileprivate var highestNumber: Int64 {
        switch self {
        case .integer(let number): number
        case .object(let members): members.map(\.value.highestNumber).max() ?? 0
        case .null, .bool, .double, .string, .array: 0
        }
    }
}
