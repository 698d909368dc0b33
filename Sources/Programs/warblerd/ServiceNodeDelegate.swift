import ChangeFeeds
import ClusterService
import HTTPService
import Homeserver
import MultiRaft
import Partitions
import Platform
import Primitives

/// The connection from a server's `Node` to its peers, its change feed and its services.
struct ServiceNodeDelegate: NodeDelegate {
    let service: Service
    let cluster: ClusterLinks
    let feed: ChangeFeed

    func send(_ messages: [(to: NodeID, message: PeerMessage)]) { cluster.send(messages) }

    func publish(_ batches: [AppliedChanges]) {
        for batch in batches {
            feed.publish(batch.changes, partition: batch.partition, applied: batch.applied)
            if batch.partition == .control { cluster.membersMayHaveChanged() }
            for case .keysDestroyed in batch.changes { service.keysErased.withLock { $0 }() }
            if batch.changes.contains(where: \.mayAffectMedia) {
                service.replicator.withLock { $0 }?.partitionChanged(at: batch.partition)
            }
        }
    }

    func receive(_ typing: PeerTyping) { feed.receive(typing, now: WallTime.now) }

    func batchResponses(_ body: () -> Void) { HTTPServer.batchingResponses(body) }
}
