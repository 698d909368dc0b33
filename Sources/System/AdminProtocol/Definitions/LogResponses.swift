// swift-format-ignore-file

// The results of `rebuild` and the `log` commands. Fields are encoded in the order of their
// declaration. Times are in milliseconds since the Unix epoch.

/// The result of `log.verify`.
package struct LogVerifyResponse: Codable, Sendable {
    package let intactEntries: Int64
    package let corrupt: [Loss]
    package let corruptFiles: [String]
    /// The partitions whose Raft snapshot is corrupt or missing, or nil if there are none.
    package var corruptSnapshots: [String]?
    package init(intactEntries: Int64, corrupt: [Loss], corruptFiles: [String]) {
        (self.intactEntries, self.corrupt) = (intactEntries, corrupt)
        self.corruptFiles = corruptFiles
    }

    /// A loss in a log. The indexes are nil if no entry is known to be missing.
    package struct Loss: Codable, Sendable {
        package let partition: String
        @Nullable package var firstIndex: Int64?
        @Nullable package var lastIndex: Int64?
        package let bytes: Int64
        @Nullable package var previousEntryAt: Int64?
        @Nullable package var nextEntryAt: Int64?
        package let lossID, reason: String
        package init(
            partition: String, firstIndex: Int64?, lastIndex: Int64?, bytes: Int64,
            previousEntryAt: Int64?, nextEntryAt: Int64?, lossID: String, reason: String
        ) {
            (self.partition, self.firstIndex, self.lastIndex) = (partition, firstIndex, lastIndex)
            (self.bytes, self.previousEntryAt) = (bytes, previousEntryAt)
            (self.nextEntryAt, self.lossID, self.reason) = (nextEntryAt, lossID, reason)
        }
    }
}

/// The result of `log.digest`.
package struct LogDigestResponse: Codable, Sendable {
    package let rows: Int64
    package let digest: String
    /// The log entries that the hashed rows reflect.
    package let partitions: [Partition]
    package init(rows: Int64, digest: String, partitions: [Partition]) {
        (self.rows, self.digest, self.partitions) = (rows, digest, partitions)
    }

    /// The last applied log entry of one partition.
    package struct Partition: Codable, Sendable {
        package let partition: String
        package let appliedIndex: Int64
        package init(partition: String, appliedIndex: Int64) {
            (self.partition, self.appliedIndex) = (partition, appliedIndex)
        }
    }
}

/// The result of `log.inspect`.
package struct LogInspectResponse: Codable, Sendable {
    package let entries: [Entry]
    package init(entries: [Entry]) { self.entries = entries }

    /// The metadata of a log entry. Only an accepted loss has `lostIndexes` and `reason`.
    package struct Entry: Codable, Sendable {
        package let index, term: Int64
        package let kind: String
        package let timestamp, bytes: Int64
        package let blank: Bool
        package let chainHash: String
        package let facts: [String]
        package var lostIndexes, reason: String?
        package init(
            index: Int64, term: Int64, kind: String, timestamp: Int64,
            bytes: Int64, blank: Bool, chainHash: String, facts: [String]
        ) {
            (self.index, self.term, self.kind) = (index, term, kind)
            (self.timestamp, self.bytes, self.blank) = (timestamp, bytes, blank)
            (self.chainHash, self.facts) = (chainHash, facts)
        }
    }
}

/// The result of `log.accept-loss`.
package struct AcceptLossResponse: Codable, Sendable {
    package let accepted: [Loss]
    @Nullable package var oldStateDirectory: String?
    package let oldLogDirectory: String
    package init(accepted: [Loss], oldStateDirectory: String?, oldLogDirectory: String) {
        self.accepted = accepted
        (self.oldStateDirectory, self.oldLogDirectory) = (oldStateDirectory, oldLogDirectory)
    }

    /// An accepted loss. `indexes` is a range such as `6-9`, or `none`.
    package struct Loss: Codable, Sendable {
        package let partition, indexes: String
        package init(partition: String, indexes: String) {
            (self.partition, self.indexes) = (partition, indexes)
        }
    }
}

/// The result of `rebuild`.
package struct RebuildResponse: Codable, Sendable {
    package let equal: Bool
    package let entries, rows: Int64
    @Nullable package var firstDifference: Difference?
    package let differences: [Difference]
    package init(entries: Int64, rows: Int64, differences: [Difference]) {
        (self.entries, self.rows, self.differences) = (entries, rows, differences)
        equal = differences.isEmpty
        firstDifference = differences.first
    }

    /// A row that differs between the live and the rebuilt state store.
    package struct Difference: Codable, Sendable {
        package let table, partition, problem, key: String
        package init(table: String, partition: String, problem: String, key: String) {
            (self.table, self.partition, self.problem, self.key) = (table, partition, problem, key)
        }
    }
}
