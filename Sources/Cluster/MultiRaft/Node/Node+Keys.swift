import Encryption
package import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
package import Primitives
import Projections
import Raft

/// How this node's replica of the key partition stands.
struct KeyReplicaStanding: Sendable {
    var replica: ReplicaID
    var leads: Bool
}

/// What keeping the cluster's ring asks of a node (`RingLoop`). The host is asked and answers
/// later, on its own thread; the disks are waited for.
extension Node {
    /// How many keys one turn wraps anew: about a millisecond's work.
    static var restatedPerTurn: Int { 128 }

    /// How far making destroyed keys unrecoverable is, by the rows.
    package func keyErasure() throws -> KeyErasureRow {
        try view().reader(.keys).keyErasure()
    }

    /// Who holds copies of the key partition, by the rows; nobody before a start.
    func keyMembers() throws -> VoterConfiguration {
        guard let row = try view().reader(.keys).group else { return VoterConfiguration() }
        return try ReplicaGroup(decoding: row.group).members
    }

    /// Nodes that were removed, and have not destroyed their rings as far as anybody knows.
    func removedNodes() throws -> [NodeID] {
        try view().reader(.control).nodes().filter { $0.row.standing == .removed }.map(\.id)
    }

    /// Calls `done`, which must be quick, once this node's rows say who holds which partition now; with
    /// false where nobody can tell.
    func askMembers(_ done: @escaping @Sendable (Bool) -> Void) {
        readBarrier(map.groups) { done($0 == nil) }
    }

    /// Whether any partition has a replica of a node among its members, by the rows.
    func isMember(_ node: NodeID) throws -> Bool {
        let view = view()
        return try map.groups.contains { partition in
            guard let row = try view.reader(partition).group else { return true }
            let members = try ReplicaGroup(decoding: row.group).members
            return members.members.contains { $0.node == node }
        }
    }

    /// Whether these nodes are a majority of those that vote about a partition, by the rows: whatever elects a
    /// leader later has one of them. False where the rows do not say.
    package func isMajority(_ nodes: Set<NodeID>, of partition: PartitionID) -> Bool {
        guard let row = try? view().reader(partition).group,
            let members = try? ReplicaGroup(decoding: row.group).members
        else { return false }
        return [members.voters, members.outgoingVoters].allSatisfy { voters in
            voters.isEmpty || voters.count { nodes.contains($0.node) } > voters.count / 2
        }
    }

    /// Notes that a node which was removed opens nothing any more.
    func noteErased(_ node: NodeID, _ done: @escaping @Sendable (CommandOutcome) -> Void) {
        let command = Command(
            id: mintCommandID(),
            answerLifetime: 0,
            action: .changeNode(ChangeNode(node, .ringsDestroyed))
        )
        submit(command, to: .control, done)
    }

    /// A ring of another cluster opens nothing here, and would be told to its members as this
    /// one's.
    func checkRing(against log: MessageLog?) throws {
        // Where the record cannot be read, the log's own verdict says so.
        guard let log, let group = try? ReplicaGroup(beginning: log) else { return }
        let (cluster, ring) = (group.incarnation.cluster, ClusterID(bytes: keys.ring.clusterID))
        guard cluster != ring else { return }
        throw KeyError(
            .foreignRing,
            "CLUSTER-KEYRING belongs to cluster \(ring), but the log belongs to cluster \(cluster)",
            remedy: "Restore keys/CLUSTER-KEYRING from a copy of this node's data directory"
        )
    }

    /// Calls `done`, which must be quick, with nil where there is no replica.
    func askKeyStanding(_ done: @escaping @Sendable (KeyReplicaStanding?) -> Void) {
        host.inbox.put(
            .control { turn in
                done(
                    turn.with(.keys) {
                        KeyReplicaStanding(replica: $0.raft.id, leads: $0.raft.isLeader)
                    }
                )
            }
        )
    }

    /// Takes the key partition a step further in restating its keys under `epoch`.
    func restateKeys(
        under epoch: UInt32,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        let command = Command(
            id: mintCommandID(),
            answerLifetime: 0,
            action: .restateKeys(RestateKeys(epoch: epoch, limit: Self.restatedPerTurn))
        )
        submit(command, to: .keys, done)
    }

    /// Removes the key partition's records up to and including `index`. `done` hears whether that
    /// is on disk.
    func trimKeyLog(through index: LogIndex, _ done: @escaping @Sendable (Bool) -> Void) {
        let token = shared.register(read: { done($0 != nil) })
        if !host.inbox.put(.input(.trimLog(.keys, through: index, token: token))) {
            shared.answer([.read(token: token, nil)])
        }
    }

    /// Rewrites the files that hold wrapped keys, so that those which went leave the disk.
    func rewriteKeyFiles() throws {
        // The write-ahead log goes with the flush, the tables with the compaction.
        try logStore.flush(wait: true)
        let range = LogFamilies.keys(of: .keys)
        for family in [LogFamilies.records, LogFamilies.passing] {
            try logStore.compactRange(
                from: range.lower,
                to: range.upper,
                in: family,
                bottommost: true
            )
        }
        // With what generations before this one left.
        let rows = RowSpace.everything(of: .keys)
        try stateStore.compactRange(
            from: rows.lower,
            to: rows.upper,
            in: .state,
            bottommost: true
        )
    }

    /// Those that wait for keys are tried again.
    func keysMayOpen() { host.inbox.put(.input(.keysChanged([]))) }

    /// Calls `body`, which must be quick, with each message of another node that is about rings.
    func whenRingMailComes(_ body: @escaping @Sendable (PeerMessage) -> Void) {
        shared.whenRingMailComes(body)
    }

    /// Calls `body`, which must be quick, whenever the key partition's rows say more than before.
    func whenKeyRowsMove(_ body: @escaping @Sendable () -> Void) {
        shared.whenKeyRowsMove(body)
    }
}

/// Why destroyed keys could not be made unrecoverable yet.
package struct KeyErasureError: Error, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}
