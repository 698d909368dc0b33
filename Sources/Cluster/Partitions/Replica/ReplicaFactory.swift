package import Homeserver
package import KeyValue
package import MatrixModel
package import MessageLog
package import Primitives
package import Projections
package import Raft
package import RaftSnapshots

/// A factory that creates replicas from a node's stored state. Nodes, tests and simulations all use
/// it. Its fields are the values that all replicas of a node share.
package struct ReplicaFactory: Sendable {
    package var map: PartitionMap
    package var rows: any KeyValueReader
    /// The key space of each partition within `rows`.
    package var spaces: RowSpaces
    package var keys: any KeyReader
    package var server: ServerName
    package var limits = AccountLimits()
    /// The regional accounts that the node knows.
    package var homes: (any AccountDirectory.Storage)?
    /// The layout of the rows.
    package var layout = RowLayout.current
    /// Whether the cluster had other nodes, as far as this node last knew.
    package var hasPeers = false
    /// The Raft settings of every replica, apart from the ID and the seed.
    package var raft = RaftSettings(id: .none, seed: 0)
    /// Called with a command before a replica executes it, and with nil afterwards. The watchdog
    /// uses this to report which command stalled the node.
    package var commandObserver: CommandObserver?

    package typealias CommandObserver = @Sendable (Command?) -> Void

    package init(
        map: PartitionMap,
        rows: any KeyValueReader,
        in spaces: RowSpaces = RowSpaces(),
        keys: any KeyReader,
        server: ServerName
    ) {
        self.map = map
        self.rows = rows
        self.spaces = spaces
        self.keys = keys
        self.server = server
    }

    /// Creates the replica whose identity, membership and progress are stored in a log and its
    /// state store.
    ///
    /// - Parameter snapshot: The partition's current Raft snapshot.
    /// - Parameter seed: 32 random bytes that differ for each replica on each node. Replicas with
    ///   the same election timeouts would split the vote repeatedly.
    package func replica(
        of log: MessageLog,
        snapshot: RaftSnapshot? = nil,
        seed: [UInt8]
    ) throws -> PartitionReplica {
        let space = spaces[log.partition]
        let reader = StateReader(space, rows)
        var random = RandomStream(seed: seed)
        var settings = raft
        settings.seed = random.number()
        let (node, applied) = try ReplicaLog.start(log, rows: reader, settings)
        var replica = PartitionReplica(
            id: log.partition,
            raft: node,
            decider: decider(in: space, random: random),
            projector: Projector(space: space, store: rows, applied: applied, layout: layout),
            clock: HybridClock(last: max(applied.clock, log.tail.clock)),
            applied: applied.index,
            membersKnownFrom: hasPeers ? log.lastIndex : .zero
        )
        replica.commandObserver = commandObserver
        replica.raft.reader.currentSnapshot = snapshot
        replica.resumeApplying()
        return replica
    }

    func decider(in space: RowSpace, random: RandomStream) -> Decider {
        var decider = Decider(
            partition: space.partition,
            map: map,
            server: server,
            rows: StateReader(space, rows),
            keys: keys,
            random: random
        )
        decider.limits = limits
        decider.homes = homes
        return decider
    }
}

extension ReplicaLog {
    /// Starts a Raft node from a log and the state store built from it, which supply its identity,
    /// membership and progress.
    package static func start(
        _ log: MessageLog,
        rows: StateReader,
        _ settings: RaftSettings
    ) throws -> (node: RaftNode<ReplicaLog>, applied: AppliedRow) {
        let (applied, group) = try position(of: rows, in: log)
        // A joining replica's log is empty. Its first entry will define the members.
        let members = group?.members ?? VoterConfiguration()
        var settings = settings
        settings.id = log.hardState.replica
        let node = try RaftNode(
            settings: settings,
            hardState: HardState(
                term: log.hardState.term,
                vote: log.hardState.vote,
                commit: log.committed
            ),
            configuration: members,
            applied: applied.index,
            log: ReplicaLog(log, configuration: members)
        )
        return (node, applied)
    }

    /// Returns the applied position of the state store and the replica group at that position. If
    /// the state store is missing, both come from the start of the log.
    private static func position(
        of rows: StateReader,
        in log: MessageLog
    ) throws -> (applied: AppliedRow, group: ReplicaGroup?) {
        let base = log.base
        if let applied = try rows.applied, applied.index >= base.index {
            guard let row = try rows.group else {
                throw DecodeError.invalid(
                    "the state store has no Raft configuration for partition \(log.partition)"
                )
            }
            return (applied, try ReplicaGroup(decoding: row.group))
        }
        // The key partition's remaining entries restate all earlier state. The rows of any other
        // truncated log come from its Raft snapshot.
        guard base.index == .zero || log.partition == .keys else {
            throw RowsBehindLog(partition: log.partition, base: base.index)
        }
        let applied = AppliedRow(index: base.index, term: base.term, clock: base.clock)
        return (applied, try ReplicaGroup(beginning: log))
    }
}

/// The error thrown when a log begins after the applied index of its state store, which can
/// therefore never catch up.
package struct RowsBehindLog: Error, Sendable {
    package var partition: PartitionID
    /// The index of the last trimmed entry.
    package var base: LogIndex
}
