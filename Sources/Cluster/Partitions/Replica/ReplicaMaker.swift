package import Homeserver
package import KeyValue
package import Keyspace
package import MatrixModel
package import MessageLog
package import Primitives
package import Projections
package import Raft

/// Makes replicas from what a node has stored of them: the one way there is, for nodes, tests and
/// simulations. Its fields are what the replicas of a node have in common.
package struct ReplicaMaker: Sendable {
    package var map: PartitionMap
    package var rows: any KeyValueReader
    /// Where in it each partition's are.
    package var spaces: RowSpaces
    package var keys: any KeyReader
    package var server: ServerName
    package var limits = AccountLimits()
    /// Other nodes belong to the cluster, as far as this one knew last.
    package var hasPeers = false
    /// Of every replica but for its ID and seed.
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

    /// The replica that a log and its rows describe: who it is, who the others are, and how far it is.
    ///
    /// - Parameter seed: 32 random bytes, other ones for each replica on each node: two that drew the
    ///   same election timeouts would split the votes again and again.
    package func replica(of log: MessageLog, seed: [UInt8]) throws -> PartitionReplica {
        let space = spaces[log.partition]
        let reader = StateReader(space, rows)
        var random = RandomStream(seed: seed)
        var settings = raft
        settings.seed = random.number()
        let (node, applied) = try ReplicaLog.start(log, rows: reader, settings)
        var decider = Decider(
            partition: log.partition,
            map: map,
            server: server,
            rows: reader,
            keys: keys,
            random: random
        )
        decider.limits = limits
        var replica = PartitionReplica(
            id: log.partition,
            raft: node,
            decider: decider,
            folder: RowFolder(space: space, store: rows, applied: applied),
            clock: HybridClock(last: max(applied.clock, log.tail.clock)),
            applied: applied.index,
            membersKnownFrom: hasPeers ? log.lastIndex : .zero
        )
        replica.commandObserver = commandObserver
        replica.goOnApplying()
        return replica
    }
}

extension ReplicaLog {
    /// Starts a Raft core from a log and the rows that were folded from it. They say who it is, who the
    /// others are and how far it is.
    package static func start(
        _ log: MessageLog,
        rows: StateReader,
        _ settings: RaftSettings
    ) throws -> (node: RaftNode<ReplicaLog>, applied: AppliedRow) {
        let (applied, group) = try position(of: rows, in: log)
        // A newcomer's log is empty: its first record will name the members.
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

    /// Where the rows stand, and who held the partition there. Rows that are missing begin with the
    /// log, which says both.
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
        // Only the key partition's log begins anew, with a restatement of all that lay before it.
        guard base.index == .zero || log.partition == .keys else {
            throw RowsBehindLog(partition: log.partition, base: base.index)
        }
        let applied = AppliedRow(index: base.index, term: base.term, clock: base.clock)
        return (applied, try ReplicaGroup(beginning: log))
    }
}

/// A log begins behind where its rows end, so they can never be folded up to it.
package struct RowsBehindLog: Error, Sendable {
    package var partition: PartitionID
    /// The last record that is gone.
    package var base: LogIndex
}
