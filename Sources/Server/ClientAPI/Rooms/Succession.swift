import GatewayCore
import MatrixModel
import MatrixRules
import Primitives
import Reading

/// What a room is to be that takes another one's place.
struct Succession: Sendable {
    static let tombstone: ByteString = "m.room.tombstone"
    /// State that moves, and what says where it moved.
    static let types: Set<ByteString> = [
        tombstone, "m.room.avatar", "m.room.canonical_alias", "m.room.encryption",
        "m.room.guest_access", "m.room.history_visibility", "m.room.join_rules", "m.room.name",
        "m.room.power_levels", "m.room.server_acl", "m.room.topic", "m.space.child",
    ]
    /// A new room is one entry in the log: a large space gets the rest of its rooms after that.
    static let statesAtOnce = 100

    let version: RoomVersion
    let creation: [JSONValue.Member]
    let states: [NewRoomRequest.InitialState]
    let banned: [UserID]
    /// Nil where the old room had none. Whoever makes the room may need more power for that than they
    /// have later.
    let levels: (first: JSONValue, lasting: JSONValue)?

    init(of roomID: RoomID, _ legacy: RoomLegacy, to version: RoomVersion, by user: UserID) {
        self.version = version
        banned = legacy.banned
        let decided = ["creator", "room_version", "additional_creators", "predecessor"]
        var creation = legacy.creation.members.filter { !decided.contains($0.key) }
        creation.append(.init("predecessor", ["room_id": .string(roomID.raw)]))
        self.creation = creation
        // These follow once the aliases have moved, or have a place of their own.
        let apart = [Self.tombstone, "m.room.canonical_alias", "m.room.power_levels"]
        var states = legacy.states.filter { !apart.contains($0.type) }.map {
            NewRoomRequest.InitialState(type: $0.type, stateKey: $0.stateKey, content: $0.content)
        }
        // Without a word on guests there are none; a new room would let them in.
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
        levels = legacy.state("m.room.power_levels").map {
            Self.levels($0, legacy.creation, version, user)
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
            // Creators stand above all levels, and may not be named.
            users[user.raw] = nil
            lasting["users"] = users
            return (lasting, lasting)
        }
        let highest = max(100, lasting.highestNumber)
        let oldVersion = RoomVersion(rawValue: creation["room_version"]?.string ?? "1")
        if oldVersion?.creatorsAreAboveLevels == true {
            // Who stood above them before.
            let others = creation["additional_creators"]?.elements?.compactMap(\.string) ?? []
            users.merge(([user.raw] + others).map { .init($0, .integer(highest)) })
            lasting["users"] = users
        }
        var first = lasting
        users[user.raw] = .integer(highest)
        first["users"] = users
        return (first, lasting)
    }

    /// Levels by which only who could always moderate still talks; nil where they are so already, or there
    /// are none.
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

    /// Levels as newer rooms want them: older ones let them be text.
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
