package import Homeserver
import Partitions
package import Primitives

extension Node {
    /// Says what this node's disk has room for. The partitions that it leads go by it from now on.
    package func note(_ space: StorageSpace) { host.inbox.put(.input(.space(space))) }

    /// Wishes that a node led all that it votes on.
    package func transferLeads(to node: NodeID) {
        host.inbox.put(.control { $0.transferLeads(to: node) })
    }
}
