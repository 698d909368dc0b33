// swift-format-ignore-file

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
        number: Int64, time: String, action: String, outcome: String, details: JSONValue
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

/// The result of `audit.list`. `nextBefore` is the `before` argument for the next page, if any.
package struct AuditListResponse: Codable, Sendable {
    package let entries: [AuditEntryResponse]
    @Nullable package var nextBefore: Int64?
    package init(entries: [AuditEntryResponse], nextBefore: Int64?) {
        (self.entries, self.nextBefore) = (entries, nextBefore)
    }
}

/// The wire form of an `AuditPage`. `items`, `entryKeys` and `signatures` are entry bundles in
/// Base64.
package struct AuditPageResponse: Codable, Sendable {
    package let key: String
    package let checkpoint: String
    package let items: String
    package let entryKeys: String
    package let signatures: String
    package let lastExpiredEntry: Int64?
    package init(
        key: String, checkpoint: String, items: String, entryKeys: String, signatures: String,
        lastExpiredEntry: Int64?
    ) {
        self.lastExpiredEntry = lastExpiredEntry
        (self.key, self.checkpoint, self.items) = (key, checkpoint, items)
        (self.entryKeys, self.signatures) = (entryKeys, signatures)
    }
}

/// The result of `audit.status`. `syslog` is nil if forwarding is not configured.
package struct AuditStatusResponse: Codable, Sendable {
    package let entries: Int64
    package let lastSignedEntry: Int64
    package let verificationKey: String
    /// The retention period of entries, such as `365d` or `forever`.
    package var retention: String?
    package var lastExpiredEntry: Int64?
    @Nullable package var syslog: SyslogStatus?
    package init(entries: Int64, lastSignedEntry: Int64, verificationKey: String) {
        (self.entries, self.lastSignedEntry) = (entries, lastSignedEntry)
        self.verificationKey = verificationKey
    }
}

/// The arguments of `audit.keep`.
package struct AuditKeepRequest: Codable, Sendable {
    /// The retention period, such as `365d`, `7y` or `forever`.
    package let period: String
    /// Whether the change may delete entries. A remote caller then needs two-person approval.
    package let shorten: Bool
    package init(period: String, shorten: Bool) { (self.period, self.shorten) = (period, shorten) }
}

/// The result of `audit.keep`.
package struct AuditKeepResponse: Codable, Sendable {
    package let retention: String
    package init(retention: String) { self.retention = retention }
}

/// The state of the forwarding of audit entries to a syslog receiver.
package struct SyslogStatus: Codable, Sendable {
    package let receiver: String
    package let lastDeliveredEntry: Int64
    @Nullable package var error: String?
    package init(receiver: String, lastDeliveredEntry: Int64, error: String?) {
        (self.receiver, self.lastDeliveredEntry, self.error) = (receiver, lastDeliveredEntry, error)
    }
}
