package import KeyValue
package import Primitives

/// The version number of the layout of all rows in the state store.
package struct RowLayout: Hashable, Sendable, CustomStringConvertible {
    package let raw: UInt32
    package init(_ raw: UInt32) { self.raw = raw }

    /// The oldest layout that stored data can have.
    private static let first = RowLayout(9)
    /// The layout of the current release.
    ///
    /// Increase it, together with the feature level, when the same facts produce different rows or
    /// keys. `Specs/Formats/Keyspace.md` lists the versions.
    package static let current = first
    /// The pseudo-layout of a generation that no release may continue, for example because a
    /// downloaded Raft snapshot is still being loaded into it.
    package static let incomplete = RowLayout(0)

    /// The layout that each feature level introduced, oldest first.
    private static let history: [(level: FeatureLevel, layout: RowLayout)] = {
        #if TEST_FEATURE_LEVEL
        [(.lowest, first), (.test, test)]
        #else
        [(.lowest, first)]
        #endif
    }()

    /// Creates the newest layout that every node of a cluster at `level` can read.
    package init(at level: FeatureLevel) {
        self = Self.history.last { $0.level <= level }?.layout ?? Self.first
    }

    /// The lowest feature level at which Raft snapshots may have this layout.
    package var level: FeatureLevel { Self.history.first { $0.layout == self }?.level ?? .lowest }

    /// Returns whether `convert` accepts rows that have the layout `source`.
    package func canConvert(from source: RowLayout) -> Bool {
        (Self.first.raw...max(raw, Self.first.raw)).contains(source.raw)
    }

    /// Converts writes of rows from the layout `source` to this layout. Each row is converted
    /// independently, so a batch can contain any part of a partition.
    package func convert(_ rows: inout WriteBatch, from source: RowLayout) {
        #if TEST_FEATURE_LEVEL
        if self == .test, source != .test { Self.addRowSizes(to: &rows) }
        #endif
    }

    package var description: String { String(raw) }
}

extension Release {
    /// The layout of this release's rows.
    package var layout: RowLayout { RowLayout(at: levels.upperBound) }
}

#if TEST_FEATURE_LEVEL
extension RowLayout {
    /// The layout of `Release.next`. It adds a derived table with the size of every other row.
    package static let test = RowLayout(current.raw + 1)
    package static let rowSizesTable: UInt8 = 0xFD

    private static func addRowSizes(to rows: inout WriteBatch) {
        func sizeKey(_ key: ArraySlice<UInt8>) -> [UInt8] {
            var derived = Array(key)
            derived.insert(rowSizesTable, at: RowSpace.prefixBytes)
            return derived
        }
        var sizes = WriteBatch()
        rows.forEach { operation in
            switch operation {
            case .put(let key, let value, _):
                sizes.put(sizeKey(key), Counter(UInt64(value.count)).encoded, in: .state)
            case .delete(let key, _): sizes.delete(sizeKey(key), in: .state)
            case .deleteRange(let lower, let upper, _):
                sizes.deleteRange(from: sizeKey(lower), to: sizeKey(upper), in: .state)
            }
        }
        rows.append(sizes)
    }
}
#endif
