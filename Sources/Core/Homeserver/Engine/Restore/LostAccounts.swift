import MatrixModel
import Primitives
import Projections

/// The search for accounts whose creation is missing from logs that do not form a consistent cut.
///
/// The next user of such a name would inherit its credentials, its data, its role and its rooms. A
/// restore therefore creates a deactivated account, as the repair `Reconcile.Repair.retire` does.
struct LostAccounts {
    /// The names that imply an account, each with its user key ID, or 0 if that is unknown.
    private(set) var keyIDs: [UserID: UInt64] = [:]
    /// The partitions of the regional names.
    private(set) var homes: [UserID: PartitionID] = [:]
    /// The keys that are neither lost nor destroyed.
    var liveKeys: Set<UInt64> = []

    mutating func record(_ fact: Fact) {
        switch fact {
        case .accountHome(let home): homes[home.userID] = home.partition
        case .eventAppended(let appended): record(appended.event)
        case .deviceAdded(let change): record(change.userID)
        case .emailSet(let change): record(change.userID)
        case .factorsSet(let change): record(change.userID)
        case .accountDataSet(let change): record(change.userID)
        case .keyBackupSet(let change): record(change.userID)
        case .roleSet(let change) where change.row.role != nil: record(change.userID)
        case .groupChanged(.member(_, let user, true)): record(user)
        default: break
        }
    }

    /// Processes a row of a Raft snapshot, unless `Fact.init(controlRowOf:_:_:)` converts it.
    mutating func record(rowOf table: Table, _ key: KeyParser, _ value: ArraySlice<UInt8>) throws {
        var key = key
        switch table {
        case .accountHome:
            guard let user = key.last(as: UserID.self) else { return }
            homes[user] = PartitionID(UInt16(clamping: try Counter(Array(value)).value))
        case .timeline: record(try TimelineRow(Array(value)).event)
        case .device, .accountData, .keyBackup:
            if let user = key.text(as: UserID.self) { record(user) }
        case .email, .factors:
            if let user = key.last(as: UserID.self) { record(user) }
        default: break
        }
    }

    private mutating func record(_ event: StoredEvent) {
        guard let member = event.member else { return }
        switch membershipValue(event) {
        case "join" where member == event.sender: keyIDs[member] = event.senderKeyID
        // The invitation of a name without an account has no key of its own.
        case "invite" where ![0, event.senderKeyID].contains(event.subjectKeyID):
            keyIDs[member] = event.subjectKeyID
        default: break
        }
    }

    private mutating func record(_ user: UserID) { keyIDs[user] = keyIDs[user] ?? 0 }
}
