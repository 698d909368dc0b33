import ArchiveFormat
import MatrixModel

/// Writes account data, push rules, filters and forgotten rooms.
extension AccountItems {
    private static let ruleKinds = ["override", "content", "room", "sender", "underride"]

    func writeAccountData() throws {
        for (table, room) in [("account_data", "NULL"), ("room_account_data", "room_id")] {
            let query = """
                SELECT user_id, \(room) AS room_id, account_data_type AS type, content FROM \(table)
                ORDER BY user_id
                """
            try database.forEach(query) { row in
                guard row["type"] != "m.push_rules" else {
                    return try omit(
                        .accountData,
                        row,
                        "Synapse ignores push rules in account data."
                    )
                }
                try add(.accountData, row, text: ["room_id", "type"], json: "content")
            }
        }
        let query = "SELECT * FROM room_tags ORDER BY user_id, room_id, tag"
        try database.forEachGroup(query, by: "user_id", "room_id") { rows in
            let tags = try rows.compactMap { row in
                try parse("content", of: row, for: .accountData).map {
                    JSONValue.Member(row["tag"], JSONValue($0))
                }
            }
            let fields: JSONValue = ["type": "m.tag", "content": ["tags": .object(tags)]]
            try add(.accountData, rows[0], text: ["room_id"], fields: fields)
        }
    }

    /// A default rule that a user has only enabled or disabled has no row in `push_rules`.
    func writePushRules() throws {
        let query = """
            SELECT user_name AS user_id, rule_id, conditions, actions, enabled
            FROM (SELECT user_name, rule_id FROM push_rules
                UNION SELECT user_name, rule_id FROM push_rules_enable) known
            LEFT JOIN push_rules USING (user_name, rule_id)
            LEFT JOIN push_rules_enable USING (user_name, rule_id)
            ORDER BY user_name, COALESCE(priority, 0) DESC, rule_id
            """
        try database.forEachGroup(query, by: "user_id") { rows in
            var rules: [String: [JSONValue]] = [:]
            for row in rows {
                if let (kind, rule) = pushRule(row) {
                    rules[kind, default: []].append(rule)
                } else {
                    try omit(.accountData, row, "The push rule is invalid or experimental.")
                }
            }
            let global = Self.ruleKinds.map { JSONValue.Member($0, .array(rules[$0] ?? [])) }
            try add(
                .accountData,
                rows[0],
                fields: ["type": "m.push_rules", "content": ["global": .object(global)]]
            )
        }
    }

    /// Converts a rule whose stored ID has the form `global/KIND/ID`.
    private func pushRule(_ row: Row) -> (kind: String, rule: JSONValue)? {
        let parts = row["rule_id"].unicodeScalars.split(separator: "/", maxSplits: 2).map {
            String($0)
        }
        guard parts.count == 3, Self.ruleKinds.contains(parts[1]) else { return nil }
        let (kind, isDefault) = (parts[1], parts[2].hasPrefix("."))
        var rule: JSONValue = ["rule_id": .string(parts[2]), "default": .bool(isDefault)]
        let actions = row.json("actions")
        rule["actions"] = actions.map { JSONValue($0) }
        if row.bytes("enabled") != nil || !isDefault {
            rule["enabled"] = .bool(row["enabled"] != "0")
        }
        if isDefault { return (kind, rule) }
        guard actions != nil, let stored = row.json("conditions") else { return nil }
        let conditions = JSONValue(stored)
        if kind == "content" { rule["pattern"] = conditions.elements?.first?["pattern"] }
        if kind == "override" || kind == "underride" { rule["conditions"] = conditions }
        return (kind, rule)
    }

    func writeFilters() throws {
        let query = """
            SELECT full_user_id AS user_id, filter_id, filter_json AS "filter" FROM user_filters
            ORDER BY 1, 2
            """
        try database.forEach(query) { try add(.filter, $0, text: ["filter_id"], json: "filter") }
    }

    /// Forgetting marks all memberships of a user in a room, and a later membership undoes it.
    func writeForgottenRooms() throws {
        let query = """
            SELECT user_id, room_id FROM room_memberships WHERE room_id IN (\(Rooms.importable))
            GROUP BY user_id, room_id HAVING min(forgotten) = 1 ORDER BY 1, 2
            """
        try database.forEach(query) { try add(.forgottenRoom, $0, text: ["room_id"]) }
    }
}
