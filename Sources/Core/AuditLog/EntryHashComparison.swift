package import Encryption

/// A comparison of an audit log's entry hashes with previously saved hashes, which identifies the
/// first difference.
package struct EntryHashComparison: Sendable {
    /// The kind of a difference and the number of the affected entry. Entries are numbered from 1.
    package enum Difference: Hashable, Sendable, CustomStringConvertible {
        case modified(UInt64)
        case removed(UInt64)
        case inserted(UInt64)
        case truncated(UInt64)

        package var description: String {
            switch self {
            case .modified(let entry): "entry \(entry) was modified"
            case .removed(let entry): "entry \(entry) was removed"
            case .inserted(let entry): "entry \(entry) was inserted"
            case .truncated(let entry):
                """
                entry \(entry) and all later entries are missing; if the export is older than the \
                witness, verify a new export
                """
            }
        }
    }

    /// The number of hashes after the first difference that are searched to classify it.
    private static let window = 65_536

    private var matchingCount: UInt64 = 0
    /// The log's hashes from the first difference onwards.
    private var found: [Digest] = []
    private var saved: [Digest] = []

    package init() {}

    /// Compares the next hash of each sequence. Pass nil for a sequence that has ended.
    package mutating func compare(_ one: Digest?, saved other: Digest?) {
        if saved.isEmpty {
            guard let other else { return }
            guard one != other else {
                matchingCount += 1
                return
            }
        }
        if let one, found.count < Self.window { found.append(one) }
        if let other, saved.count < Self.window { saved.append(other) }
    }

    package var difference: Difference? {
        guard let expected = saved.first else { return nil }
        guard let first = found.first else { return .truncated(matchingCount + 1) }
        if saved.contains(first) { return .removed(matchingCount + 1) }
        return found.contains(expected)
            ? .inserted(matchingCount + 1) : .modified(matchingCount + 1)
    }
}
