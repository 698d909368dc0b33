package import Encryption
package import Homeserver
import KeyValue
import MessageLog
import Partitions
package import Primitives
import Projections
import Raft

/// The identity and role of this node's replica of the key partition.
struct KeyReplicaStatus: Sendable {
    var replica: ReplicaID
    /// Whether the replica leads and has applied all membership changes, so that the state store
    /// lists the voters that count.
    var isLeader: Bool
}

/// The node operations that `KeyRingLoop` uses. Requests to the scheduler complete asynchronously
/// on its thread, whereas disk operations block.
extension Node {
    /// The number of keys re-wrapped in one scheduler iteration, which is about a millisecond of
    /// work.
    static var rewrapBatchSize: Int { 128 }

    /// The server key generations, oldest first. The list is never empty once the node has started.
    ///
    /// A generation is missing until its wrap key has reached this node, so for a moment all listed
    /// generations can be compromised.
    package var serverKeyGenerations: [ServerKeyGeneration] { keys.generations }

    /// The number of the oldest generation that is not compromised, even if its secret is missing.
    package var firstTrustedGeneration: UInt32 { keys.generationRows.firstTrusted?.number ?? 0 }

    /// Returns `secret`, or its replacement after a compromise. A routine rotation does not change
    /// the result.
    package func uncompromisedSecret(_ secret: ServerSecret) throws(KeyError) -> SecretKey {
        guard case .found(let key) = keys.uncompromisedKey(initially: secret.rawValue) else {
            throw KeyError(
                .keyUnknownEpoch,
                "The current server keys have not reached this node",
                remedy: "Check `warbler cluster status`, and try again"
            )
        }
        return key
    }

    /// Returns the progress of key erasure from the state store.
    package func keyErasure() throws -> KeyErasureRow {
        try view().reader(.keys).keyErasure()
    }

    /// Returns the members of the key partition from the state store. The result is empty before
    /// the node has started.
    func keyMembers() throws -> VoterConfiguration {
        guard let row = try view().reader(.keys).group else { return VoterConfiguration() }
        return try ReplicaGroup(decoding: row.group).members
    }

    /// Returns the removed nodes that are not known to have destroyed their key rings.
    func removedNodes() throws -> [NodeID] {
        try view().reader(.control).nodes().filter { $0.row.state == .removed }.map(\.id)
    }

    /// Returns the removed nodes that must destroy their key rings. A fenced node keeps them,
    /// because it may have the only copy of acknowledged writes.
    func nodesToErase() throws -> [NodeID] {
        let removed = try removedNodes()
        let fenced = try view().reader(.control).regionRecovery()?.fenced ?? []
        return removed.contains(shared.node) ? [] : removed.filter { !fenced.contains($0) }
    }

    /// Returns all nodes that have been removed from the running cluster. The nodes of the cluster
    /// before a restore are excluded, because a restore creates a new wrap key.
    package func formerNodes() throws -> [NodeID] {
        try view().reader(.control).nodes().filter { _, row in
            row.state == .removed || row.state == .erased && !row.description.key.isEmpty
        }.map(\.id)
    }

    /// Sets the learners of the key partition that may become voters.
    func setWrapKeyHolders(_ learners: Set<ReplicaID>) {
        scheduler.inbox.put(.control { $0.setWrapKeyHolders(learners) })
    }

    /// Calls `done` with true once the state store has the current members of every partition, or
    /// with false if that cannot be confirmed. `done` must be quick.
    func confirmMembers(_ done: @escaping @Sendable (Bool) -> Void) {
        readBarrier(map.groups) { done($0 == nil) }
    }

    /// Returns whether any partition has a replica on `node`, according to the state store.
    func isMember(_ node: NodeID) throws -> Bool {
        let view = view()
        return try map.groups.contains { partition in
            guard let row = try view.reader(partition).group else { return true }
            let members = try ReplicaGroup(decoding: row.group).members
            return members.members.contains { $0.node == node }
        }
    }

    /// Returns whether `nodes` contains a majority of a partition's voters, so that every later
    /// election quorum includes one of them. Returns false if the state store does not list the
    /// voters.
    package func isMajority(_ nodes: Set<NodeID>, of partition: PartitionID) -> Bool {
        guard let row = try? view().reader(partition).group,
            let members = try? ReplicaGroup(decoding: row.group).members
        else { return false }
        return [members.voters, members.outgoingVoters].allSatisfy { voters in
            voters.isEmpty || voters.count { nodes.contains($0.node) } > voters.count / 2
        }
    }

    /// Records that a removed node has destroyed its key rings.
    func recordKeyRingsDestroyed(
        _ node: NodeID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        let command = Command(
            id: mintCommandID(),
            resultLifetime: 0,
            action: .changeNode(ChangeNode(node, .keyRingsDestroyed))
        )
        submit(command, to: .control, done)
    }

    /// Throws if the key ring belongs to another cluster. Such a key ring could not decrypt this
    /// node's data, and the node would report it to its peers as this cluster's.
    func checkKeyRing(against log: MessageLog?) throws {
        // An unreadable entry is reported by the log check instead.
        guard let log else { return }
        let found =
            try? log.base.index == .zero
            ? ReplicaGroup(beginning: log) : storedLogs.group(of: .control)
        guard let group = found else { return }
        let (cluster, ring) = (group.timeline.cluster, ClusterID(bytes: keys.ring.clusterID))
        guard cluster != ring else { return }
        throw KeyError(
            .keyringWrongCluster,
            "CLUSTER-KEYRING belongs to cluster \(ring), but the log belongs to cluster \(cluster)",
            remedy: "Restore keys/CLUSTER-KEYRING from a copy of this node's data directory"
        )
    }

    /// Calls `done` with the status of the key partition's replica, or with nil if there is no
    /// replica. `done` must be quick.
    func requestKeyReplicaStatus(_ done: @escaping @Sendable (KeyReplicaStatus?) -> Void) {
        scheduler.inbox.put(
            .control { turn in
                done(
                    turn.with(.keys) {
                        KeyReplicaStatus(
                            replica: $0.raft.id,
                            isLeader: $0.raft.isLeader && !$0.raft.isChangePending
                        )
                    }
                )
            }
        )
    }

    /// Re-wraps the next batch of the key partition's keys under `epoch`.
    func rewrapKeys(
        under epoch: UInt32,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submitToKeys(.rewrapKeys(RewrapKeys(epoch: epoch, limit: Self.rewrapBatchSize)), done)
    }

    func submitToKeys(
        _ action: Command.Action,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(Command(id: mintCommandID(), resultLifetime: 0, action: action), to: .keys, done)
    }

    /// Removes the key partition's log entries up to and including `index`. `done` receives whether
    /// the removal is durable.
    func trimKeyLog(through index: LogIndex, _ done: @escaping @Sendable (Bool) -> Void) {
        let token = shared.register(read: { done($0 != nil) })
        if !scheduler.inbox.put(.input(.trimLog(.keys, through: index, token: token))) {
            shared.complete([.read(token: token, nil)])
        }
    }

    /// Rewrites the files that contain wrapped keys, so that deleted keys are removed from the
    /// disk.
    func rewriteKeyFiles() throws {
        // The flush removes the write-ahead log, and the compaction removes the old table files.
        try logStore.flush(wait: true)
        let range = LogFamilies.keys(of: .keys)
        try logStore.compactRange(
            from: range.lower,
            to: range.upper,
            in: LogFamilies.records,
            bottommost: true
        )
        // The range includes rows left by earlier generations.
        let rows = RowSpace.everything(of: .keys)
        try stateStore.compactRange(
            from: rows.lower,
            to: rows.upper,
            in: .state,
            bottommost: true
        )
    }

    /// Retries the work that is waiting for a key.
    func retryKeyWaiters() { scheduler.inbox.put(.input(.keysChanged([]))) }

    /// Calls `body`, which must be quick, with each key ring message from another node.
    func onKeyRingMessage(_ body: @escaping @Sendable (PeerMessage) -> Void) {
        shared.onKeyRingMessage(body)
    }

    /// Calls `body`, which must be quick, whenever the key partition's rows change.
    func onKeyRowsChange(_ body: @escaping @Sendable () -> Void) {
        shared.onKeyRowsChange(body)
    }
}

/// An error that delays making destroyed keys unrecoverable.
package struct KeyErasureError: Error, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}
