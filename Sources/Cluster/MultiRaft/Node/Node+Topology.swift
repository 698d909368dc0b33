package import Homeserver
import KeyValue
import Keyspace
import Primitives
import Projections

/// The locations of nodes and partitions.
extension Node {
    /// The topology according to this node's replica of the control partition. It is cached, so it
    /// is cheap and available without a quorum.
    package var topology: Topology { shared.topology }
}

extension NodeShared {
    /// Updates the cached topology. If the control partition is unreadable, the previous value
    /// remains, and the scheduler reports the fault when it reads the same rows.
    func readTopology(from store: any KeyValueReader, _ map: PartitionMap) {
        if let found = try? StateReader(spaces[.control], store).topology(map) { topology = found }
    }
}
