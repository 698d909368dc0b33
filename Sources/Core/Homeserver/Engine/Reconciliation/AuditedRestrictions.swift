import AuditLog
import MatrixModel
import Primitives
import Projections

/// The locks, deactivations and legal holds that the audit log shows for the closed partitions.
///
/// An audit entry can reach the audit partition although no surviving node has received the action.
struct AuditedRestrictions {
    /// The allowance for the clocks of different leaders.
    private static let skewMilliseconds: UInt64 = 60_000
    /// The number of consecutive older entries that ends the search. Queued entries arrive late, so
    /// the audit log is not sorted by time.
    private static let olderEntriesMax = 10_000
    private static let credentialChanges: Set = [
        "account.change-password", "account.reset-password", "user.reset-password", "user.recover",
        "account.change-credentials",
    ]

    private(set) var locks: [UserID: AccountLocks] = [:]
    private(set) var deactivated: Set<UserID> = []
    private(set) var heldRooms: Set<RoomID> = []

    init(_ source: ReconciliationPlan.Source, _ tails: [PartitionID: LostTail]) throws {
        // The last entry of an unused partition can be years old.
        let used = try tails.filter { partition, _ in
            let rows = source.reader(partition)
            return try source.directory.partitions.contains(partition)
                || !rows.named(rows.keys.rooms, as: RoomID.self).isEmpty
        }
        guard let first = used.values.map(\.time).min() else { return }
        let start = first.subtracting(milliseconds: Self.skewMilliseconds)
        let audit = source.reader(.audit)
        var (entries, olderCount) = ([AuditEntry](), 0)
        try audit.rows(audit.keys.auditEntries, reverse: true) { _, row in
            let entry = AuditEntry(row.bytes).flatMap { $0.time >= start ? $0 : nil }
            olderCount = entry == nil ? olderCount + 1 : 0
            if let entry, Self.isRelevant(entry) { entries.append(entry) }
            return olderCount < Self.olderEntriesMax
        }
        entries.reverse()
        for partition in tails.keys.sorted() {
            for case .auditEntryAdded(let added) in try source.undelivered(partition, to: [.audit])
            {
                if let entry = AuditEntry(added.leaf), Self.isRelevant(entry) { entries += [entry] }
            }
        }
        for entry in entries {
            let keys = entry.entryKeys { id in
                if case .found(let key) = source.key(id) { key } else { nil }
            }
            let details = entry.decryptedDetails(with: keys)
            let named =
                details.first { $0.name == "subject" } ?? details.first { $0.name == "actor" }
            guard let name = named?.value,
                let tail = tails[
                    RoomID(name).map(source.directory.partition)
                        ?? source.directory.partition(of: ByteString(name))
                ],
                entry.time.adding(milliseconds: Self.skewMilliseconds) >= tail.time
            else { continue }
            if let room = RoomID(name) {
                if entry.action == "hold.place" { heldRooms.insert(room) }
                if entry.action == "hold.lift" { heldRooms.remove(room) }
            } else if let user = UserID(name) {
                record(entry, of: user, isLost: entry.time > tail.time)
            }
        }
    }

    private static func isRelevant(_ entry: AuditEntry) -> Bool {
        entry.outcome == AuditEvent.Outcome.done.rawValue
            && (entry["after"] != nil || entry.action.hasPrefix("hold.")
                || credentialChanges.contains(entry.action))
    }

    private mutating func record(_ entry: AuditEntry, of user: UserID, isLost: Bool) {
        let action = entry.action
        // The previous credential is valid again, and may have been replaced because it was stolen.
        if isLost, Self.credentialChanges.contains(action) {
            locks[user, default: []].insert(.byAdministrator)
        }
        switch entry["after"] {
        case "deactivated", "erased": deactivated.insert(user)
        case "active" where entry["before"] == "deactivated": deactivated.remove(user)
        case "active": locks[user] = nil
        case "locked", "suspended":
            let providers: [Substring: AccountLocks] = [
                "ldap.": .byLDAP, "oidc.": .byOIDC, "scim.": .bySCIM,
            ]
            let reason: AccountLocks =
                action.hasSuffix("suspend")
                ? .suspension : providers[action.prefix(5)] ?? .byAdministrator
            if action.hasSuffix(".unlock") || action == "user.unsuspend" {
                locks[user]?.remove(reason)
            } else {
                locks[user, default: []].insert(reason)
            }
        default: break
        }
    }
}
