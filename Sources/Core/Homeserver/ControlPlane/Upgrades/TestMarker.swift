#if TEST_FEATURE_LEVEL
package import Primitives
package import Projections

/// The number that the feature of the test-only level stores. A partition has at most one.
package struct TestMarkerRow: Row {
    package var value: UInt64

    package init(_ value: UInt64) { self.value = value }

    package func encode(into writer: inout ByteWriter) { writer.u64(value) }

    package init(from reader: inout ByteReader) throws(DecodeError) { value = try reader.u64() }
}

/// The fact of the test-only level, which records a new marker.
package struct TestMarkerSet: FactPayload {
    package static var kind: UInt8 { 254 }
    package static var introduced: FeatureLevel { .test }
    package var restoreRule: RestoreRule { .undo }
    package var row: TestMarkerRow

    package init(_ value: UInt64) { row = TestMarkerRow(value) }

    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try TestMarkerRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.testMarker, row)
    }
}

/// The command of the test-only level, which replaces the marker of any partition.
package struct SetTestMarker: CommandPayload {
    package static var kind: UInt8 { 254 }
    package static var introduced: FeatureLevel { .test }
    package var value: UInt64

    package init(_ value: UInt64) { self.value = value }

    /// With the value 0, the command imitates an old command that produces a new fact, which only
    /// the leader's check of facts can stop.
    package var requiredLevel: FeatureLevel { value == 0 ? .lowest : .test }

    package func encode(into writer: inout ByteWriter) { writer.u64(value) }

    package init(from reader: inout ByteReader) throws(DecodeError) { value = try reader.u64() }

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
