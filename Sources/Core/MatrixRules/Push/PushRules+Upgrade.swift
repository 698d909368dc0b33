package import MatrixModel
import Primitives

extension PushRules {
    /// Copies the user's rules for an upgraded room to its replacement.
    ///
    /// A rule is for a room if it is that room's `room` rule or has a condition on the room's ID.
    /// Each copy directly follows its original. No rule is replaced or added beyond `ownRulesMax`.
    package mutating func copyRules(from old: RoomID, to new: RoomID) {
        var free = Self.ownRulesMax - ownRuleCount
        for kind in [PushRuleKind.override, .room, .underride] {
            var ids = Set(self[kind].map { ByteString($0.id) })
            var rules: [PushRule] = []
            for rule in self[kind] {
                rules.append(rule)
                guard free > 0, !rule.isDefault, let copy = rule.copy(kind, from: old, to: new),
                    copy.id.utf8.count <= Self.ruleIDBytesMax,
                    ids.insert(ByteString(copy.id)).inserted
                else { continue }
                rules.append(copy)
                free -= 1
            }
            update(kind) { $0 = rules }
        }
    }
}

extension PushRule {
    /// Returns the equivalent rule for the room `new`, or nil if this rule is not for `old`.
    fileprivate func copy(_ kind: PushRuleKind, from old: RoomID, to new: RoomID) -> PushRule? {
        let moved = conditions.map { condition -> JSONValue in
            guard condition["key"] == "room_id" else { return condition }
            var condition = condition
            for field in ["pattern", "value"]
            where condition[field]?.string?.sameBytes(as: old.raw) == true {
                condition[field] = .string(new.raw)
            }
            return condition
        }
        guard kind == .room ? id.sameBytes(as: old.raw) : moved != conditions else { return nil }
        // Clients find a room's rule by its ID, which is or ends with the room's ID.
        let hasRoomID = id.utf8.reversed().starts(with: old.raw.utf8.reversed())
        let prefix =
            hasRoomID
            ? String(decoding: id.utf8.dropLast(old.raw.utf8.count), as: UTF8.self) : id + "."
        return PushRule(
            id: prefix + new.raw,
            isEnabled: isEnabled,
            actions: actions,
            conditions: moved
        )
    }
}
