import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import TestLiterals
import Testing

/// Tests the stricter of two rules of a room against what each rule allows.
@Suite("Stricter room rules")
struct RoomRuleTests {
    private static let users: [UserID] = ["@a:t", "@b:t", "@c:t", "@d:t"]
    private static let types = ["m.room.message", "m.room.name", "x.unlisted"]
    private static let rooms: [RoomID] = ["!a:t", "!b:t"]

    private func value(of rule: RoomRule, using random: inout SeededGenerator) -> RoomRule.Value {
        func one<Value>(of values: [Value]) -> Value { values.randomElement(using: &random)! }
        func levels(_ keys: [String]) -> JSONValue {
            .object(
                keys.filter { _ in one(of: [true, false]) }.map {
                    JSONValue.Member($0, .integer(one(of: [-1, 0, 10, 50, 100])))
                }
            )
        }
        let create = CreateContent(
            version: one(of: [.v7, .v9, .v11, .v12]),
            sender: one(of: Self.users)
        )
        var content: JSONValue = [:]
        switch rule {
        case .joinRules:
            content["join_rule"] = .string(one(of: JoinRule.allCases.map(\.rawValue) + ["other"]))
            let allowed = Self.rooms.filter { _ in one(of: [true, false]) }
            content["allow"] = .array(
                allowed.map { ["type": "m.room_membership", "room_id": .string($0.raw)] }
            )
        case .historyVisibility:
            content["history_visibility"] = .string(one(of: HistoryVisibility.allCases).name)
        case .guestAccess: content["guest_access"] = one(of: ["can_join", "forbidden"])
        case .encryption: content = one(of: [[:], ["algorithm": "m.megolm.v1.aes-sha2"]])
        case .powerLevels:
            content = levels(PowerLevels.Field.allCases.map(\.rawValue))
            content["users"] = levels(Self.users.map(\.raw))
            content["events"] = levels(Self.types.dropLast())
            content["notifications"] = levels(["room"])
        }
        return RoomRule.Value(one(of: [content, content, content, JSONValue?.none]), in: create)
    }

    /// Returns a name for each action that a value allows.
    private func allowed(by rule: RoomRule, _ value: RoomRule.Value) throws -> Set<String> {
        let view = try value.content.map { try JSONDocument(parsing: $0.serialized()).root }
        var actions: [String: Bool] = [:]
        switch rule {
        case .joinRules:
            let rules = view == nil ? .absent : JoinRules(view)
            guard let rule = rules.rule, rule.exists(in: value.create.version) else { return [] }
            actions = ["accept": rule != .private, "join": rule == .public]
            actions["knock"] = rule == .public || rule.allowsKnocking
            for room in Self.rooms {
                actions[room.raw] = rule == .public || rules.allowedRooms.contains(room)
            }
        case .historyVisibility:
            let visibility = HistoryVisibility(orShared: view?["history_visibility"]?.string)
            actions["peek"] = visibility.permits(membership: .leave, joinsLater: false)
            actions["later"] = visibility.permits(membership: .leave, joinsLater: true)
            actions["invited"] = visibility.permits(membership: .invite, joinsLater: true)
        case .guestAccess: actions["guest"] = view?["guest_access"]?.string == "can_join"
        case .encryption:
            actions = ["server": view == nil, "client": view?["algorithm"]?.string == nil]
        case .powerLevels:
            let levels = try view.map { try PowerLevels($0, in: value.create.version) }
            let power = RoomPower(create: value.create, levels: levels)
            for user in Self.users + ["@other:t"] {
                for field in [PowerLevels.Field.ban, .invite, .kick, .redact] {
                    actions["\(user) \(field)"] = power.permits(user, field)
                }
                for type in Self.types {
                    actions["\(user) send \(type)"] = power.permits(
                        user,
                        sending: type,
                        isState: false
                    )
                    actions["\(user) set \(type)"] = power.permits(
                        user,
                        sending: type,
                        isState: true
                    )
                }
                actions["\(user) notify"] = power.level(of: user) >= power.levelToNotify("room")
            }
        }
        return Set(actions.filter(\.value).keys)
    }

    @Test("The stricter value allows only what both values allow", arguments: RoomRule.allCases)
    func neverWider(rule: RoomRule) throws {
        for seed in UInt64(1)...300 {
            var random = SeededGenerator(seed: seed)
            let (own, other) = (value(of: rule, using: &random), value(of: rule, using: &random))
            let result = RoomRule.Value(rule.stricter(own, other), in: own.create)
            let both = try allowed(by: rule, own).intersection(allowed(by: rule, other))
            var gained = try allowed(by: rule, result).subtracting(both)
            // No power level restricts a creator from room version 12.
            if own.create.version.creatorsAreAboveLevels {
                gained = gained.filter { !$0.hasPrefix(own.create.creator.raw) }
            }
            #expect(gained == [], "seed \(seed)")
            let same = RoomRule.Value(rule.normalized(own), in: own.create)
            #expect(try allowed(by: rule, same) == allowed(by: rule, own), "seed \(seed)")
            #expect(rule.stricter(result, own) == rule.stricter(own, result), "seed \(seed)")
            if rule != .powerLevels, own.create.version == other.create.version {
                #expect(try allowed(by: rule, result) == both, "seed \(seed)")
            }
        }
    }
}
