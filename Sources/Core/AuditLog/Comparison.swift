package import Encryption

/// Holds the hashes of a record's lines against those that somebody kept, and names the first that differs.
package struct Comparison: Sendable {
    /// Lines are numbered from 1.
    package enum Difference: Hashable, Sendable, CustomStringConvertible {
        case changed(UInt64)
        case leftOut(UInt64)
        case putIn(UInt64)
        case cutOff(UInt64)

        package var description: String {
            switch self {
            case .changed(let line): "entry \(line) was modified"
            case .leftOut(let line): "entry \(line) was removed"
            case .putIn(let line): "entry \(line) was inserted"
            case .cutOff(let line):
                """
                entry \(line) and all later entries are missing; if the export is older than the \
                witness, verify a new export
                """
            }
        }
    }

    /// How far behind a difference the two are searched for each other.
    private static let window = 65_536

    private var same: UInt64 = 0
    /// From the first difference on.
    private var found: [Digest] = []
    private var kept: [Digest] = []

    package init() {}

    /// The next of both; nil where one has ended.
    package mutating func take(_ one: Digest?, kept other: Digest?) {
        if kept.isEmpty {
            guard let other else { return }
            guard one != other else {
                same += 1
                return
            }
        }
        if let one, found.count < Self.window { found.append(one) }
        if let other, kept.count < Self.window { kept.append(other) }
    }

    package var difference: Difference? {
        guard let expected = kept.first else { return nil }
        guard let first = found.first else { return .cutOff(same + 1) }
        if kept.contains(first) { return .leftOut(same + 1) }
        return found.contains(expected) ? .putIn(same + 1) : .changed(same + 1)
    }
}
