package import MatrixModel
package import MatrixRules
import Primitives

/// A type of state event that controls the access to a room, and the stricter of two such events.
package enum RoomRule: String, CaseIterable, Sendable {
    case joinRules = "m.room.join_rules"
    case historyVisibility = "m.room.history_visibility"
    case guestAccess = "m.room.guest_access"
    case encryption = "m.room.encryption"
    case powerLevels = "m.room.power_levels"

    /// The state of a rule in one room.
    package struct Value {
        /// The event's content, or nil if the room has no such event. Power levels contain the
        /// marker of `RoomArchive` only if it is in effect.
        package var content: JSONValue?
        package var create: CreateContent

        package init(_ content: JSONValue?, in create: CreateContent) {
            self.content = content
            self.create = create
        }

        fileprivate var view: JSONView? {
            content.flatMap { try? JSONDocument(parsing: $0.serialized()).root }
        }
    }

    /// Creates the rule that an event sets, or returns nil for any other event.
    init?(_ event: StoredEvent) {
        guard event.stateKey == "" else { return nil }
        self.init(rawValue: event.type.raw)
    }

    /// Returns content for the room of `own` that allows only what both values allow.
    ///
    /// The result is normalized, so it equals `normalized(own)` if `other` adds no restriction.
    package func stricter(_ own: Value, _ other: Value) -> JSONValue? {
        let contents = [own.content, other.content]
        switch self {
        case .joinRules: return Self.joinRules(own, other)
        case .historyVisibility:
            let names = contents.map {
                HistoryVisibility(orShared: $0?["history_visibility"]?.string)
            }
            let order: [HistoryVisibility] = [.joined, .invited, .shared]
            let strictest = order.first { names.contains($0) } ?? .worldReadable
            return ["history_visibility": .string(strictest.name)]
        case .guestAccess:
            let isOpen = contents.allSatisfy { $0?["guest_access"]?.string == "can_join" }
            return ["guest_access": .string(isOpen ? "can_join" : "forbidden")]
        case .encryption:
            // The server treats any event as encryption, but clients need the algorithm.
            let present = contents.compactMap(\.self)
            return present.first { $0["algorithm"]?.string != nil } ?? present.first
        case .powerLevels: return Self.powerLevels(own, other)
        }
    }

    /// Returns the content in the form that `stricter` returns.
    package func normalized(_ value: Value) -> JSONValue? { stricter(value, value) }

    private static func joinRules(_ own: Value, _ other: Value) -> JSONValue {
        // A public room admits everyone who could knock or is in an allowed room.
        let limits = [own, other].map { value -> JoinRules in
            let rules = value.content == nil ? .absent : JoinRules(value.view)
            return rules.rule?.exists(in: value.create.version) == true
                ? rules : JoinRules(.private)
        }.filter { $0.rule != .public }
        guard let first = limits.first else { return ["join_rule": "public"] }
        if limits.contains(where: { $0.rule == .private }) { return ["join_rule": "private"] }
        let rooms = limits.reduce(Set(first.allowedRooms)) { $0.intersection($1.allowedRooms) }
        let mayKnock = limits.allSatisfy { $0.rule?.allowsKnocking == true }
        var candidates: [JoinRule] = rooms.isEmpty ? [] : [.restricted]
        if mayKnock {
            candidates = (rooms.isEmpty ? [] : [.knockRestricted]) + candidates + [.knock]
        }
        let rule = candidates.first { $0.exists(in: own.create.version) } ?? .invite
        var content: JSONValue = ["join_rule": .string(rule.rawValue)]
        if rule.isRestricted {
            content["allow"] = .array(
                rooms.sorted().map { ["room_id": .string($0.raw), "type": "m.room_membership"] }
            )
        }
        return content
    }

    /// Returns the power levels that apply when the room is not archived.
    private static func power(of value: Value) -> RoomPower {
        var value = value
        if let before = value.content?[RoomArchive.key] {
            value.content?["events_default"] = before
        }
        let levels = try? PowerLevels(value.view, in: value.create.version)
        return RoomPower(create: value.create, levels: levels)
    }

    private static func powerLevels(_ ownValue: Value, _ otherValue: Value) -> JSONValue {
        let own = power(of: ownValue)
        var other = power(of: otherValue)
        if other.create.version.creatorsAreAboveLevels, !own.create.version.creatorsAreAboveLevels,
            var levels = other.levels
        {
            // An upgrade reserves this event for creators, whom the older room does not have.
            levels.events["m.room.tombstone"] = own.levels?.events["m.room.tombstone"]
            other = RoomPower(create: other.create, levels: levels)
        }
        func json(_ level: PowerLevel) -> JSONValue {
            .integer(max(-jsonIntegerMax, min(jsonIntegerMax, Int64(level.raw))))
        }
        func object<Key: MatrixIdentifier>(
            _ keys: (RoomPower) -> [Key],
            _ level: (Key) -> PowerLevel?
        ) -> JSONValue {
            let all = Set(keys(own) + keys(other)).sorted()
            return .object(all.compactMap { key in level(key).map { .init(key.raw, json($0)) } })
        }
        func required(_ field: PowerLevels.Field) -> PowerLevel {
            max(own.level(for: field), other.level(for: field))
        }
        let usersDefault = min(own.level(for: .usersDefault), other.level(for: .usersDefault))
        var content: JSONValue = [:]
        for field in PowerLevels.Field.allCases {
            content[field.rawValue] = json(field == .usersDefault ? usersDefault : required(field))
        }
        content["users"] = object { power -> [UserID] in
            Array((power.levels?.users ?? [:]).keys) + [power.create.creator]
                + power.create.additionalCreators
        } _: { user in
            let level = min(own.level(of: user), other.level(of: user))
            return level == usersDefault || own.level(of: user) == .infinite ? nil : level
        }
        content["events"] = object { power -> [PowerLevelKey] in
            Array((power.levels?.events ?? [:]).keys)
        } _: { type in
            let listed = [own, other].compactMap { $0.levels?.events[type] }
            // An entry applies to messages and to state events, which have different defaults.
            let lowestDefault = min(required(.eventsDefault), required(.stateDefault))
            if listed.count == 1, listed[0] <= lowestDefault { return nil }
            return [own, other].flatMap { power in
                [false, true].map { power.levelToSend(type.raw, isState: $0) }
            }.max()
        }
        content["notifications"] = object { power -> [PowerLevelKey] in
            Array((power.levels?.notifications ?? [:]).keys) + ["room"]
        } _: { key in
            max(own.levelToNotify(key.raw), other.levelToNotify(key.raw))
        }
        if [ownValue, otherValue].contains(where: { $0.content?[RoomArchive.key] != nil }) {
            content[RoomArchive.key] = content["events_default"]
            content["events_default"] = .integer(RoomArchive.eventsLevel)
        }
        return content
    }
}
