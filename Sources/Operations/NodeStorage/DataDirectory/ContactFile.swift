import Platform
import Homeserver
package import KeyFiles
import MultiRaft
import Primitives
import Projections

/// A file that stores when each replica of a multi-region node was last up to date, so that a
/// restart does not extend the time for which the node serves without contact.
///
/// A missing or outdated file only shortens that time.
package struct ContactFile: Sendable {
    /// The least lag after a start. A crash can lose rows, so no replica may count as fresh.
    private static let lagMillisecondsMin: UInt64 = 5_000
    private let seal: DirectorySeal

    package init(_ seal: DirectorySeal) { self.seal = seal }

    /// Stores the node's current times of contact.
    package func save(from node: RocksNode) throws {
        guard node.topology.isMultiRegion else { return }
        let now = Self.time(of: node)
        var writer = ByteWriter()
        for partition in node.map.groups {
            writer.u16(partition.raw)
            writer.varint(now.subtracting(milliseconds: node.lagMilliseconds(partition)))
        }
        try seal.write(writer.bytes, toCache: .contact)
    }

    /// Passes the stored times to a node that has opened its partitions.
    package func load(into node: RocksNode) {
        var reader = ByteReader(seal.read(cache: .contact) ?? [])
        var lags: [PartitionID: UInt64] = [:]
        let now = Self.time(of: node)
        while let partition = try? reader.u16(), let time = try? reader.wallTime() {
            lags[PartitionID(partition)] = max(
                Self.lagMillisecondsMin,
                now.milliseconds(since: time)
            )
        }
        node.setInitialLags(lags)
        // A new node, or one that was down for long, must prove its contact before it serves.
        if node.topology.isMultiRegion { try? blocking { try await node.readBarrier([.control]) } }
    }

    /// Returns a time that does not move back with the system clock.
    private static func time(of node: RocksNode) -> WallTime {
        max(node.agreedMilliseconds(at: node.time.wall()), node.clock.wallTime)
    }
}
