package import MatrixModel

// The messages of the audit commands.

/// An audit entry. `details` is an object of strings, whose names depend on the action.
package struct AuditEntryResponse: Codable, Sendable {
    package let number: Int64
    package let time: String
    package let action: String
    package let outcome: String
    @Flattened package var details: JSONValue
    package init(
        number: Int64,
        time: String,
        action: String,
        outcome: String,
        details: JSONValue
    ) {
        (self.number, self.time, self.action, self.outcome) = (number, time, action, outcome)
        self.details = details
    }

    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        number = try fields.decode(Int64.self, forKey: .number)
        time = try fields.decode(String.self, forKey: .time)
        action = try fields.decode(String.self, forKey: .action)
        outcome = try fields.decode(String.self, forKey: .outcome)
        // The details follow the four fields above, and may repeat their names.
        details = .object(Array((try JSONValue(from: decoder).members ?? []).dropFirst(4)))
    }
}
