import Homeserver
import MatrixModel
import MessageLog
import Platform
package import Primitives
import Projections
import RaftSnapshots

/// The amount of damage that a reader of a backup passes instead of failing.
package enum DamageTolerance: Sendable {
    /// Any missing or corrupt object is an error.
    case strict
    /// Log entries, keys and parts of the base backup may be missing, and a pinned base backup may
    /// replace a damaged one. The reader records this as a `BackupLoss`.
    case dataLoss

    /// Returns the plan of a restore. It has a damaged base backup only if no other one will do.
    func plan(
        _ last: BackupManifest,
        at time: HybridTimestamp?,
        avoiding damaged: Set<BackupObject>,
        before keysTime: WallTime? = nil
    ) throws -> BackupReadPlan {
        do {
            return try BackupReadPlan(last, at: time, avoiding: damaged, before: keysTime)
        } catch ArchiveError.corrupt where self == .dataLoss {
            return try BackupReadPlan(last, at: time, before: keysTime)
        }
    }
}

/// The error for a missing or corrupt object in a backup.
package struct DamagedObject: Error, CustomStringConvertible {
    package let object: BackupObject
    package let description: String
}

/// The data that a damaged backup lacks.
package struct BackupLoss: Sendable {
    /// A period of which some partitions lack log entries.
    struct Gap: Sendable {
        /// The number of missing entries of each partition. It is 0 if the number is unknown.
        var counts: [PartitionID: UInt64]
        var start: HybridTimestamp
        /// The end of the period, or nil if it extends to the end of the backup.
        var end: HybridTimestamp?
        /// Whether the base backup is damaged, so that a start of zero means the whole history.
        var isInBase = false
    }

    /// The keys that were collected from the intact key objects.
    struct Keys: Sendable {
        var known: Set<UInt64> = []
        var missingCount: UInt64 = 0
        /// Whether the newest complete key set is damaged, so that an older one was read.
        var usesOlderSet = false
        /// The keys that the older set contains and that were destroyed later, or nil if the list
        /// of destroyed keys is damaged too.
        var erasedSince: Set<UInt64>? = []
        var missingOwners: [String] = []
        var erasedOwners: [String] = []
    }

    /// The maximum number of items that a description lists.
    private static let listedMax = 50

    /// The errors of the files that were passed.
    var causes: [String] = []
    var gaps: [Gap] = []
    var keys: Keys?
    /// Whether a base backup with a stolen signature replaces a damaged one.
    var usesStolenBase = false

    package var isEmpty: Bool { !affects(nil) }

    /// Returns whether a restore lacks data that existed at `time`, or any data if `time` is nil.
    package func affects(_ time: WallTime?) -> Bool {
        keys != nil || usesStolenBase
            || gaps.contains { $0.start.wallTime <= time ?? .distantFuture }
    }

    var partitions: Set<PartitionID> { Set(gaps.flatMap(\.counts.keys)) }

    /// Notes the users and rooms in an item whose keys are missing or erased.
    mutating func noteKeyOwners(in item: SnapshotItem) throws {
        guard keys != nil else { return }
        var owners: [(name: String, keyID: UInt64)] = []
        switch item {
        case .raftSnapshotChunk(_, _, let bytes):
            try snapshotRows(in: bytes) { table, key, value in
                guard table == .account || table == .roomByID, let name = key.last() else { return }
                let row = Array(value)
                owners.append(
                    (name, try table == .account ? AccountRow(row).keyID : RoomRow(row).keyID)
                )
            }
        case .records(_, let entries):
            for fact in try entries.flatMap({ try $0.facts }) {
                if case .accountCreated(let one) = fact {
                    owners.append((one.userID.raw, one.keyID))
                }
                if case .roomCreated(let one) = fact { owners.append((one.roomID.raw, one.keyID)) }
            }
        default: break
        }
        for (name, id) in owners {
            if keys?.known.contains(id) == false { keys?.missingOwners.append(name) }
            if keys?.erasedSince?.contains(id) == true { keys?.erasedOwners.append(name) }
        }
    }

    /// A description of the loss for the administrator, with one paragraph per element.
    package var paragraphs: [String] {
        var lines = causes.prefix(Self.listedMax).map { "Damaged: \($0)" }
        if usesStolenBase {
            lines.append(
                "The only intact base backup is signed with stolen keys. The thief may have forged "
                    + "it, and may have damaged the newer one for that purpose."
            )
        }
        for gap in gaps.prefix(Self.listedMax) {
            let count = gap.counts.values.reduce(0, +)
            let end = gap.end.map { readableUTC($0.wallTime) } ?? "the end of the backup"
            let origin = gap.isInBase ? "the creation of the server" : "the base backup"
            let start = gap.start > .zero ? readableUTC(gap.start.wallTime) : origin
            let names = gap.counts.keys.sorted().map(\.description).joined(separator: ", ")
            lines.append(
                "Lost: \(count > 0 ? "\(count)" : "any") log entries between \(start) and \(end), "
                    + "in these partitions: \(names)."
            )
        }
        if !gaps.isEmpty {
            lines.append(
                "Messages, redactions, legal holds, password changes and role changes in these "
                    + "entries are lost. All users whose accounts are in these partitions are "
                    + "signed out, and their one-time keys are voided."
            )
        }
        if gaps.contains(where: \.isInBase) {
            lines.append("The rooms and accounts that these entries created are lost too.")
        }
        if partitions.contains(.control) {
            lines.append(
                "All integrations are paused, because later removals and new secrets may be lost. "
                    + "Review them before you run `warbler integration resume`."
            )
        }
        guard let keys else { return lines }
        lines.append(
            keys.missingCount == 0
                ? "No encryption keys are lost."
                : "Lost: \(keys.missingCount) encryption keys. The data of these users and rooms "
                    + "is unreadable: \(Self.list(keys.missingOwners))."
        )
        if keys.erasedSince == nil {
            lines.append(
                "An older key set is used, and the list of destroyed keys is damaged too. Every "
                    + "erasure since that key set was written is undone. Find these erasures with "
                    + "`warbler audit list`, and repeat them."
            )
        } else if keys.usesOlderSet {
            lines.append(
                "An older key set is used. No erasure is undone, because the restore destroys "
                    + "the keys of later erasures again: \(Self.list(keys.erasedOwners))."
            )
        }
        return lines
    }

    private static func list(_ names: [String]) -> String {
        guard !names.isEmpty else { return "none" }
        let rest = names.count > listedMax ? " and \(names.count - listedMax) more" : ""
        return names.sorted().prefix(listedMax).joined(separator: " ") + rest
    }
}
