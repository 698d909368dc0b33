import Encryption
import KeyValue
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import RaftSnapshots

/// The replicas that were missing at startup, with their new IDs, and the peers that can be asked
/// to add them.
struct AwaitedReplicas: Sendable {
    var replicas: [AddReplicaRequest.Replica] = []
    var peers: [NodeID] = []

    /// Watermark entries that name the replacement replicas. They ensure that a lost replica stays
    /// lost, even when nothing else records the loss.
    var watermarkEntries: [WatermarkEntry] { replicas.map { .successor($0.id, $0.partition) } }

    /// Returns the lost partitions without which the node can serve the rest in the meantime. A
    /// joining node has nothing to serve.
    func tolerable(_ lost: [LogFinding], servedCount served: Int) -> [LogFinding] {
        served == 0 ? [] : lost.filter { !PartitionFault.isVital($0.partition) }
    }
}

extension MessageLog {
    /// Whether no replica has ever used this log.
    var isUnclaimed: Bool { lastIndex == .zero && hardState.replica == .none }
}

extension RowSpace {
    /// Returns whether any log entry has been applied to this row space.
    func isUsed(in store: some KeyValueReader) throws -> Bool {
        try StateReader(self, store).applied != nil
    }
}

/// The replacement of replicas that have lost acknowledged writes, and the creation of a joining
/// node's first replicas.
extension Node {
    /// Returns the replicas that will replace the lost ones, or none if no other node has a copy.
    ///
    /// - Throws: `NodeError.onlyVoterLost` if no other node could ever add them. This happens in a
    ///   cluster that has not yet grown to three nodes, where only one node votes.
    func successors(
        of lost: [LogFinding],
        _ recovery: LogRecovery<Store, Store>
    ) throws -> AwaitedReplicas {
        guard !lost.isEmpty else { return AwaitedReplicas() }
        var members = Set(settings.peers)
        var known: [PartitionID: ReplicaID] = [:]
        var voters: [PartitionID: Set<NodeID>] = [:]
        for partition in map.groups {
            let stored = try recovery.recover(partition).log.hardState.replica
            let watermarkReplica =
                recovery.watermark?.entry(for: partition)?.hardState.replica ?? ReplicaID.none
            known[partition] = max(stored, watermarkReplica)
            // A seeded log is long, and it does not describe the current members.
            let group = settings.isSeeded ? nil : try recovery.group(of: partition)
            members.formUnion(group?.members.members.map(\.node) ?? [])
            voters[partition] = group.map { Set($0.members.allVoters.map(\.node)) }
        }
        let node = known.values.max().flatMap { $0 == .none ? nil : $0.node } ?? settings.node
        members.remove(node)
        guard !members.isEmpty else { return AwaitedReplicas() }
        let orphans = lost.filter { voters[$0.partition] == [node] }
        if let other = members.first, members.count == 1, !orphans.isEmpty {
            throw NodeError.onlyVoterLost(orphans, copiesAt: other)
        }
        let seconds = UInt32(truncatingIfNeeded: time.wall().milliseconds / 1_000)
        let replicas = lost.map(\.partition).sorted().map { partition in
            let last = ReplicaID(of: node, generation: known[partition]?.generation ?? 0)
            return AddReplicaRequest.Replica(partition, .next(after: last, seconds: seconds))
        }
        return AwaitedReplicas(replicas: replicas, peers: members.sorted())
    }

    /// Instructs the scheduler to request the awaited replicas from their leaders.
    func expect(_ awaited: AwaitedReplicas) {
        guard !awaited.replicas.isEmpty else { return }
        scheduler.inbox.put(
            .control { turn in
                turn.setPeers(awaited.peers)
                for replica in awaited.replicas { turn.expect(replica.id, of: replica.partition) }
            }
        )
    }

    /// Returns the log that a snapshot provided, for a replica that has acknowledged nothing yet.
    /// The leader determines how much of it matches. The key and audit partitions are never seeded;
    /// other nodes transfer them.
    private func seededLog(
        of joining: AddReplicaRequest.Replica,
        _ bounds: MessageLogSettings,
        into rows: inout WriteBatch
    ) throws -> MessageLog? {
        guard settings.isSeeded, ![.keys, .audit].contains(joining.partition) else { return nil }
        // Any log that a replica wrote has a later replica generation, so only a seed is adopted,
        // and only once.
        let seed = ReplicaID(of: joining.id.node)
        var log = try MessageLog.recover(
            joining.partition,
            from: logStore,
            watermark: nil,
            settings: bounds
        ).log
        guard log.hardState.replica == seed else { return nil }
        if log.base.index == .zero {
            guard (try? ReplicaGroup(beginning: log)) ?? nil != nil else { return nil }
        } else {
            let applied = try StateReader(shared.spaces[joining.partition], stateStore).applied
            guard let index = applied?.index, log.base.index <= index, index <= log.committed else {
                return nil
            }
        }
        _ = log.setHardState(
            term: log.lastTerm,
            vote: .none,
            replica: joining.id,
            into: &rows
        )
        return log
    }

    /// Creates a replica that a leader has added, on the scheduler thread. Its partition is served
    /// again once the replica has caught up.
    func makeReplica(
        _ joining: AddReplicaRequest.Replica
    ) throws -> (PartitionReplica, rows: WriteBatch) {
        let partition = joining.partition
        var rows = WriteBatch()
        var bounds = MessageLogSettings()
        bounds.cacheBytesMax = NodeBounds.logCacheBytes(partitions: settings.partitions)
        let seeded = try seededLog(of: joining, bounds, into: &rows)
        let log =
            seeded
            ?? MessageLog.begin(
                partition,
                as: joining.id,
                in: logStore,
                settings: bounds,
                into: &rows
            )
        if seeded == nil, partition.hasRaftSnapshots {
            RaftSnapshotStore.removeAll(of: partition, into: &rows)
        }
        let space = try shared.leases.changingGenerations {
            // Startup has loaded the rows of a seed's Raft snapshot.
            let isEmpty = log.base.index == .zero
            let space = try assignRowSpaces([partition], isNewReplica: isEmpty) { _ in }[partition]
            shared.spaces.use(space)
            return space
        }
        try shared.homes.load(StateReader(space, stateStore))
        // The previous replica's closed timestamp does not apply to the new rows.
        shared.resetClosedTimestamp(partition)
        let replica = try maker.replica(
            of: log,
            snapshot: seeded == nil ? nil : usableSnapshot(of: partition),
            seed: shared.random(32)
        )
        let inbox = scheduler.inbox
        let token = shared.register(read: { [shared, keys, stateStore, delegate, failed] index in
            // There is no index if the new replica has failed too, or if the node is stopping.
            guard index != nil else { return }
            // Until this point, keys are served from the previous replica's rows.
            if partition == .keys {
                keys.use(space)
                inbox.put(.control { $0.forgetKeys() })
            }
            shared.clearFault(partition)
            shared.leases.noteOldRows()
            // A log replay does not report the removal of a row that only the previous replica had.
            do {
                let rows = StateReader(shared.spaces[partition], stateStore)
                let changes = try AppliedChanges(replacementBy: rows, at: shared.applied(partition))
                delegate.publish([changes])
            } catch {
                failed(error)
            }
        })
        scheduler.inbox.put(.input(.awaitReady([partition], token: token)))
        return (replica, rows)
    }
}
