import Encryption
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Projections
import Raft

/// Replicas that a start found to be missing, under the IDs that they are to have, and who may be asked
/// to take them in.
struct AwaitedReplicas: Sendable {
    var replicas: [Newcomers.Replica] = []
    var peers: [NodeID] = []

    /// The mark names the successor from now on. So what was found missing once stays missing, also
    /// when nothing else remembers it any more.
    var marks: [MarkEntry] { replicas.map { .successor($0.id, $0.partition) } }

    /// Those without which a node serves the rest meanwhile. One that joins has nothing to serve.
    func bearable(_ lost: [LogFinding], beside served: Int) -> [LogFinding] {
        served == 0 ? [] : lost.filter { !PartitionFault.isVital($0.partition) }
    }
}

extension MarkEntry {
    /// Promises nothing but that a replica is not the one before it.
    static func successor(_ replica: ReplicaID, _ partition: PartitionID) -> MarkEntry {
        MarkEntry(
            partition: partition,
            hardState: LogHardState(replica: replica),
            lastIndex: .zero,
            chain: .zero
        )
    }
}

extension MessageLog {
    /// No replica ever began here.
    var isUnclaimed: Bool { lastIndex == .zero && hardState.replica == .none }
}

extension RowSpace {
    /// Whether anything was folded into it.
    func isUsed(in store: some KeyValueReader) throws -> Bool {
        try StateReader(self, store).applied != nil
    }
}

/// How replicas come back that lost what they had promised, and how a new node gets its first ones
/// (architecture 2.11).
extension Node {
    /// The replicas that are to take the place of lost ones; none where nobody else holds a copy. Throws where
    /// nobody who does could ever take them in: in a cluster of two, only one node votes.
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
            let promised = recovery.mark?.entry(for: partition)?.hardState.replica ?? ReplicaID.none
            known[partition] = max(stored, promised)
            // A seed says nothing of the members by now, and is long.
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
            let last = ReplicaID(of: node, life: known[partition]?.life ?? 0)
            return Newcomers.Replica(partition, .next(after: last, seconds: seconds))
        }
        return AwaitedReplicas(replicas: replicas, peers: members.sorted())
    }

    /// Has the host ask for them.
    func expect(_ awaited: AwaitedReplicas) {
        guard !awaited.replicas.isEmpty else { return }
        host.inbox.put(
            .control { turn in
                turn.setPeers(awaited.peers)
                for replica in awaited.replicas { turn.expect(replica.id, of: replica.partition) }
            }
        )
    }

    /// What a snapshot held of a partition, for a replica that promised nothing yet: the leader sees how far it fits. The
    /// key partition and the record are handed over.
    private func seededLog(
        of newcomer: Newcomers.Replica,
        _ bounds: MessageLogSettings,
        into rows: inout WriteBatch
    ) throws -> MessageLog? {
        guard settings.isSeeded, ![.keys, .audit].contains(newcomer.partition) else { return nil }
        // What any replica wrote has a later life: only a seed is adopted, and once.
        let seed = ReplicaID(of: newcomer.id.node)
        var log = try MessageLog.recover(
            newcomer.partition,
            from: logStore,
            mark: nil,
            settings: bounds
        ).log
        guard log.hardState.replica == seed, (try? ReplicaGroup(beginning: log)) ?? nil != nil
        else {
            return nil
        }
        _ = log.setHardState(
            term: log.lastTerm,
            vote: .none,
            replica: newcomer.id,
            into: &rows
        )
        return log
    }

    /// Makes a replica that a leader has taken in, on the host's thread. Its partition is served again
    /// once it has caught up.
    func makeReplica(
        _ newcomer: Newcomers.Replica
    ) throws -> (PartitionReplica, rows: WriteBatch) {
        let partition = newcomer.partition
        let space = try placeRows([partition], isBeginning: true) { _ in }[partition]
        shared.spaces.use(space)
        // What was closed behind the rows of the last replica says nothing of these.
        shared.reopen(partition)
        var rows = WriteBatch()
        var bounds = MessageLogSettings()
        bounds.cacheBytesMax = NodeBounds.logCacheBytes
        let log =
            try seededLog(of: newcomer, bounds, into: &rows)
            ?? MessageLog.begin(
                partition,
                as: newcomer.id,
                in: logStore,
                settings: bounds,
                into: &rows
            )
        let replica = try maker.replica(of: log, seed: shared.random(32))
        let token = shared.register(read: { [shared, keys] _ in
            // Until then, what the last replica knew of keys serves on.
            if partition == .keys { keys.use(space) }
            shared.mend(partition)
        })
        host.inbox.put(.input(.awaitReady([partition], token: token)))
        return (replica, rows)
    }
}
