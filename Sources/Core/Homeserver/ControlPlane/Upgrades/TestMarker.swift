#if TEST_FEATURE_LEVEL
package import Primitives
package import Projections

extension TestMarkerSet {
    package var restoreRule: RestoreRule { .undo }

    package init(_ value: UInt64) { row = TestMarkerRow(value) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.testMarker, row)
    }
}

extension SetTestMarker {
    /// With the value 0, the command imitates an old command that produces a new fact, which only
    /// the leader's check of facts can stop.
    package var requiredLevel: FeatureLevel { value == 0 ? .lowest : .test }

    package var scopes: [ByteString] { [] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.testMarkerSet(TestMarkerSet(value))], .done)
    }
}

extension StateKeys {
    var testMarker: RowKey<TestMarkerRow> { RowKey(key(.testMarker)) }
}

extension StateReader {
    /// Returns the partition's marker, or nil if none was ever set.
    package func testMarker() throws -> UInt64? { try self[keys.testMarker]?.value }
}
#endif
