package import Homeserver
import Partitions
package import Primitives

/// Reports the node's free disk space and requests leadership transfers.
extension Node {
    /// Reports the free space on this node's disk. The partitions that this node leads use it from
    /// now on.
    package func updateStorageSpace(_ space: StorageSpace) {
        scheduler.inbox.put(.input(.space(space)))
    }

    /// Requests that the leadership of every partition in which `node` is a voter moves to that
    /// node.
    package func transferLeads(to node: NodeID) {
        scheduler.inbox.put(.control { $0.transferLeaderships(to: node) })
    }
}
