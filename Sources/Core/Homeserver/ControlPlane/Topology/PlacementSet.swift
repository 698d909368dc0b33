package import Primitives
import Projections

/// The stored inputs of placement other than the nodes. The control partition has at most one.
package struct PlacementRow: Row {
    /// The maximum length of `regions`. Later regions get no reserved partitions.
    package static let regionsMax = 64

    package var policy: PlacementPolicy?
    /// Every region that a node has ever had, in order of first appearance. The list only grows,
    /// because a region's position selects the reserved partitions that store its rooms.
    package var regions: [String]
    /// The time until which leaders stay where an administrator has moved them.
    package var balancingPausedUntil: WallTime

    package init(
        policy: PlacementPolicy? = nil,
        regions: [String] = [],
        balancingPausedUntil: WallTime = .zero
    ) {
        self.policy = policy
        self.regions = regions
        self.balancingPausedUntil = balancingPausedUntil
    }

    package func encode(into writer: inout ByteWriter) {
        PlacementPolicy.encode(policy, into: &writer)
        writer.varint(regions.count)
        for region in regions { writer.string(region) }
        writer.varint(balancingPausedUntil)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        policy = try PlacementPolicy.decode(from: &reader)
        regions = []
        for _ in 0..<(try reader.count(limit: Self.regionsMax)) {
            regions.append(try reader.string())
        }
        balancingPausedUntil = try reader.wallTime()
    }
}

/// A fact that records a new placement policy, a new region or a pause of leader balancing.
package struct PlacementSet: FactPayload {
    package static var kind: UInt8 { 95 }
    package var restoreRule: RestoreRule { .undo }
    package var row: PlacementRow

    package init(_ row: PlacementRow) { self.row = row }

    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try PlacementRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.placement, row)
    }
}

extension StateKeys {
    var placement: RowKey<PlacementRow> { RowKey(key(.placement)) }
}

extension StateReader {
    func placement() throws -> PlacementRow { try self[keys.placement] ?? PlacementRow() }
}
