package import Encryption
package import Homeserver
package import KeyValue
package import Keyspace
import MatrixModel
package import MessageLog
package import Partitions
package import Primitives
package import Projections
import Raft
import Synchronization
import Platform

/// Secrets of the server itself: the first keys of the key partition.
package enum ServerSecret: UInt64, Sendable, CaseIterable {
    case signingSeed = 1
    case pepper = 2
    case tokenMAC = 3
}

/// What a node needs to start.
package struct NodeSettings: Sendable {
    package var serverName: String
    package var partitions: Int
    package var host = HostSettings()
    package var accounts = AccountLimits()
    /// Rows of another one are folded anew at the start.
    package var layout = RowLayout.current
    /// Its number in the cluster. What is stored knows better.
    package var node = NodeID(1)
    /// Other nodes of the cluster, to be asked as long as no rows name any. A node without anybody to
    /// ask, and with empty disks, founds a cluster.
    package var peers: [NodeID] = []
    /// Its logs were filled before its first start: its replicas go on from there.
    package var isSeeded = false
    /// Entries in one message to a follower.
    package var appendBytes = NodeBounds.appendBytes
    package init(serverName: String, partitions: Int) {
        self.serverName = serverName
        self.partitions = partitions
    }
}

/// What a node finds of each partition's log at start and must tell somebody about.
package struct LogFinding: Sendable {
    package var partition: PartitionID
    package var verdict: MarkVerdict
}

/// What one partition may hold in memory: a node has dozens of them.
enum NodeBounds {
    /// Recent entries kept for followers, beside what is not durable yet.
    static let logCacheBytes = 1 << 20
    /// Proposed and not committed: above it commands are refused until the disk catches up.
    static let uncommittedBytes = 8 << 20
    /// Appends under way to one peer, of all partitions together: each has the same share of it. A
    /// node that comes back is sent the tails of dozens of logs at once.
    static let inflightBytes = 64 << 20
    static let appendBytes = 256 << 10
    /// Read from the disk for one message to a follower: all others wait while it is encoded and encrypted.
    static let catchUpReadBytes = 128 << 10
    /// Entries read at once in a replay.
    static let applyingBytes = 1 << 20
    /// Fewer are folded once more in less time than their rows take to the disk.
    static let refoldedEntries = 256
}

/// Why a node cannot start or go on.
package enum NodeError: Error, Sendable {
    /// Logs that are not what this node once promised, or that cannot be folded (architecture
    /// 2.5). Nothing was changed.
    case logsLost([LogFinding])
    case invalidServerName(String)
    case outOfService(PartitionID)
    /// What was lost was promised by the only node that votes: another one has copies, and may not lead. Nothing
    /// was changed.
    case onlyVoterLost([LogFinding], copiesAt: NodeID)
    /// The control plane's log does not say which cluster this is.
    case noIncarnation
    /// Nobody could say in time how far a partition is: its leader cannot be reached, or there is none.
    case unconfirmed
    case stopped
}

/// One `warblerd`'s partitions: commands in, answers out, views to read from. Everything behind it
/// runs in turns on the host thread; everything in front of it may be called from anywhere.
package final class Node<Store: KeyValueStore>: Sendable {
    package typealias Keys = KeyDirectory<Store>

    package let serverName: String
    package let map: PartitionMap
    package let keys: Keys
    package let logStore: Store
    let stateStore: Store
    let settings: NodeSettings
    let host: HostThread
    let storage: StorageThread
    let liveness: LivenessThread
    let catchUp = CatchUpThread()
    let shared: NodeShared
    package let time: NodeTime
    let writeMark: @Sendable ([MarkEntry]) throws -> Void
    let send: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
    private let effects: HostLoop.Effects
    private let livenessEffects: LivenessLoop.Effects

    /// - Parameters:
    ///   - entropy: fresh bytes from the kernel.
    ///   - time: what it takes for the time.
    ///   - writeMark: brings the mark up to date after each sync.
    ///   - send: takes what leaves for other nodes. Losing it costs time only.
    ///   - publish: told what changed once it can be read, within a turn.
    ///   - heard: told who types, as other nodes say, within a turn.
    ///   - failed: called once when the node must stop: its disk cannot be trusted any more.
    ///   - together: runs what calls back for all answers of one turn, so that whoever carries
    ///     them can send them together.
    package init(
        settings: NodeSettings,
        log: Store,
        state: Store,
        ring: ClusterRing,
        entropy: @escaping @Sendable (Int) -> [UInt8],
        time: NodeTime = .machine,
        writeMark: @escaping @Sendable ([MarkEntry]) throws -> Void,
        send: @escaping @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void = { _ in },
        publish: @escaping @Sendable ([AppliedChanges]) -> Void,
        heard: @escaping @Sendable (PeerTyping) -> Void = { _ in },
        failed: @escaping @Sendable (any Error) -> Void,
        together: @escaping @Sendable (() -> Void) -> Void = { $0() }
    ) {
        self.settings = settings
        serverName = settings.serverName
        map = PartitionMap(count: settings.partitions)
        logStore = log
        stateStore = state
        keys = KeyDirectory(store: state, ring: ring)
        let shared = NodeShared(entropy: entropy)
        self.shared = shared
        self.time = time
        self.writeMark = writeMark
        self.send = send
        let keys = self.keys
        let toHost = Relay()
        let liveness = LivenessThread(failed: failed)
        self.liveness = liveness
        storage = StorageThread(
            write: { rows, sync in try log.write(rows, sync: sync) },
            writeMark: writeMark,
            synced: { batch in
                liveness.diskAnswered()
                toHost.send(.logSynced(batch: batch))
            },
            failed: failed
        )
        let storage = self.storage
        effects = HostLoop.Effects(
            store: { storage.submit($0) },
            send: { send($0.peers) },
            read: { [catchUp] in catchUp.inbox.put($0) },
            observe: { shared.observe($0) },
            rows: state,
            entropy: entropy,
            fresh: { shared.noteFresh($0, at: $1) },
            after: { output in
                for applied in output.applied {
                    shared.setApplied(applied.partition, applied.applied)
                    for case .keysDestroyed(let ids) in applied.changes {
                        keys.forget(ids)
                        toHost.send(.keysChanged(ids))
                    }
                    // Who was removed stands in the control plane.
                    if PartitionFault.isVital(applied.partition) { shared.keyRowsMoved() }
                }
                shared.note(output.faults)
                shared.noteTime(of: output)
                shared.noteFloor(output.floor)
                if let nodes = output.peerNodes {
                    shared.others = nodes
                    liveness.inbox.put(.peers(nodes))
                }
                if !output.applied.isEmpty { publish(output.applied) }
                for typing in output.typing { heard(typing) }
                shared.noteApplied(output.appliedEntries, bytes: output.state.byteSize)
                if !output.answers.isEmpty { together { shared.answer(output.answers) } }
            },
            goesOn: { shared.noteStep() }
        )
        host = HostThread(failed: failed)
        let host = self.host
        toHost.connect { host.bring(.input($0)) }
        livenessEffects = LivenessLoop.Effects(
            send: send,
            tell: { host.inbox.put(.support($0)) },
            askDisk: {
                liveness.awaitDisk()
                storage.submit(.probe)
            },
            syncs: { storage.statistics.syncs },
            steps: { shared.hostSteps },
            runningCommand: { shared.runningCommand },
            floor: { shared.floor }
        )
    }

    // MARK: Commands

    /// An ID for a command that comes without a transaction of its own.
    package func mintCommandID() -> CommandID { shared.mintCommandID() }

    package func random(_ count: Int) -> [UInt8] { shared.random(count) }

    /// Whether this node takes commands on. Off, the cores of its replicas refuse every proposal,
    /// from this call on; reads go on.
    package func acceptProposals(_ accepts: Bool) {
        host.inbox.put(.input(.acceptProposals(accepts)))
    }

    // MARK: Reads

    /// Calls back once this node's rows hold everything that was committed when it was called, or with
    /// the reason why nobody can say. `done` is called once, within a turn: it must be quick.
    package func readBarrier(
        _ partitions: [PartitionID],
        _ done: @escaping @Sendable (NodeError?) -> Void
    ) {
        guard !partitions.isEmpty else { return done(nil) }
        let began = isAlone ? .zero : time.monotonic()
        let token = shared.register(read: { [self] index in
            guard index == nil else {
                if began > .zero { for id in partitions { shared.noteFresh(id, at: began) } }
                return done(nil)
            }
            let damaged = partitions.first { !isServed($0) }
            done(damaged.map { NodeError.outOfService($0) } ?? NodeError.unconfirmed)
        })
        if !host.inbox.put(.input(.read(partitions, token: token))) {
            shared.answer([.read(token: token, nil)])
        }
    }

    /// Returns once this node's rows hold everything that was committed when it was called.
    package func readBarrier(_ partitions: [PartitionID]) async throws {
        let error: NodeError? = await withCheckedContinuation { continuation in
            readBarrier(partitions) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }

    package func view() -> NodeView<Store.View> { view(isServed: true) { $0.view() } }

    /// Also of partitions that are out of service: for who goes on with what is left.
    package func storedView() -> NodeView<Store.View> { view(isServed: false) { $0.view() } }

    package func key(_ id: UInt64) -> KeyLookup { keys.key(id) }

    package func serverSecret(_ which: ServerSecret) -> SecretKey {
        guard case .found(let key) = keys.key(which.rawValue) else {
            preconditionFailure("a node that started has its server keys")
        }
        return key
    }

    /// At or past the clock of every record here, also where the machine's time was set back.
    package var clock: HybridTimestamp { shared.clock }

    /// Which cluster this is, and which of its histories: stream tokens belong to it.
    package var incarnation: Incarnation { shared.incarnation }

    /// Its number in the cluster.
    package var number: NodeID { shared.node }

    package var storageStatistics: StorageCounters { storage.statistics }
    package func applied(_ partition: PartitionID) -> LogIndex { shared.applied(partition) }

    // MARK: Life

    /// Recovers every partition and returns once this node serves them: it leads what it can lead, and
    /// has caught up with the leaders of the rest. Blocks.
    ///
    /// - Parameters:
    ///   - mark: As it was found.
    ///   - willBegin: Called once every log was judged and before anything is written, with what
    ///     the mark is to say of each: it may lag behind what was found.
    package func start(
        mark: Mark?,
        willBegin: ([MarkEntry]) throws -> Void = { _ in },
        progress: @Sendable (String) -> Void
    ) throws -> [LogFinding] {
        let stored = try recover(mark: mark, willBegin: willBegin, progress: progress)
        storage.start()
        host.start { [self] in loop(floor: stored.floor) }
        catchUp.start { [host] in host.inbox.put(.input($0)) }
        liveness.start { [self] in livenessLoop(stored) }
        try open(stored, progress)
        let isServing = Semaphore()
        whenServing { isServing.signal() }
        isServing.wait()
        try beginServing()
        return stored.findings
    }

    /// What a start found on the disks and goes on with.
    struct StoredNode {
        fileprivate var logs: [PartitionID: RecoveredLog]
        let findings: [LogFinding]
        /// Replicas to be made anew.
        let awaited: AwaitedReplicas
        let floor: HybridTimestamp
        /// The number of this start.
        let life: UInt64

        /// Which node this is, by its replicas or by those that it asks for.
        var node: NodeID {
            (logs[.control]?.log.hardState.replica ?? awaited.replicas.first?.id)?.node ?? NodeID(0)
        }
    }

    /// Reads and judges what is stored. On new disks it founds a cluster first.
    func recover(
        mark: Mark?,
        willBegin: ([MarkEntry]) throws -> Void,
        progress: (String) -> Void
    ) throws -> StoredNode {
        guard ServerName(serverName) != nil else { throw NodeError.invalidServerName(serverName) }
        let life = Mark.incarnation(after: mark)
        shared.begin(incarnation: mark == nil ? shared.uncountedIncarnation() : life)
        var (logs, findings, awaited) = try recover(mark)
        let floor = try ClockFloor.stored(in: logStore)
        try checkRing(against: logs[.control]?.log)
        try willBegin(logs.values.map(\.log.markEntry) + awaited.marks)
        if awaited.replicas.isEmpty, logs.values.allSatisfy({ $0.log.isUnclaimed }) {
            try foundCluster(&logs)
        }
        shared.spaces = try placeRows(map.groups, progress)
        keys.use(shared.spaces[.keys])
        let stored = StoredNode(
            logs: logs,
            findings: findings,
            awaited: awaited,
            floor: floor,
            life: life
        )
        shared.node = stored.node
        return stored
    }

    func loop(floor: HybridTimestamp) -> HostLoop {
        let turn = HostTurn(
            settings: settings.host,
            floor: floor,
            numbers: shared.hostNumbers
        )
        return HostLoop(turn, effects, time) { [unowned self] in try makeReplica($0) }
    }

    func livenessLoop(_ stored: StoredNode) -> LivenessLoop {
        LivenessLoop(
            stored.node,
            life: stored.life,
            floor: stored.logs.isEmpty ? nil : stored.floor,
            livenessEffects,
            time
        )
    }

    /// Gives the host a replica of every partition that can be served.
    func open(_ stored: StoredNode, _ progress: (String) -> Void) throws {
        let maker = self.maker
        let all = map.groups
        let peers = settings.peers
        if !peers.isEmpty { host.inbox.put(.control { $0.setPeers(peers) }) }
        expect(stored.awaited)
        if !peers.isEmpty, !stored.findings.isEmpty {
            progress(
                "repairing corrupt log entries in \(stored.findings.count) partitions from other nodes"
            )
        }
        for (done, partition) in all.enumerated() {
            if let log = stored.logs[partition] {
                try serving(partition) { try open(log, maker) }
            }
            if done % 16 == 15 { progress("opened \(done + 1) of \(all.count) partitions") }
        }
    }

    /// Calls back once every partition is served here, or out of service. `done` must be quick.
    func whenServing(_ done: @escaping @Sendable () -> Void) {
        let token = shared.register(read: { _ in done() })
        host.inbox.put(.input(.awaitReady(map.groups, token: token)))
    }

    /// What a node does once its rows hold what its logs said.
    func beginServing() throws {
        guard keys.signer != nil else {
            throw KeyError(
                .unknownEpoch,
                "The server's keys are wrapped with a key epoch that is not in the cluster key ring",
                remedy: "Restore the most recent keys/CLUSTER-KEYRING of this node"
            )
        }
        // The host serves it. Readers may hear a moment later that it is back.
        shared.setIncarnation(try storedIncarnation())
        shared.endReplay()
        // A node that dies again and again must not fold more each time.
        if shared.unflushed().entries >= NodeBounds.refoldedEntries { try flush(wait: false) }
    }

    /// The log of every partition that can be served, or why this node may not go on.
    private func recover(
        _ mark: Mark?
    ) throws -> (
        logs: [PartitionID: RecoveredLog], findings: [LogFinding], awaited: AwaitedReplicas
    ) {
        var recovery = LogRecovery(log: logStore, rows: stateStore, mark: mark)
        recovery.settings.cacheBytesMax = NodeBounds.logCacheBytes
        recovery.layout = settings.layout
        var logs: [PartitionID: RecoveredLog] = [:]
        var findings: [LogFinding] = []
        var lost: [LogFinding] = []
        var left: UInt64 = 0
        for partition in map.groups {
            let found = try recovery.recover(partition)
            let finding = LogFinding(partition: partition, verdict: found.verdict)
            if try recovery.stops(found) {
                lost.append(finding)
                continue
            }
            if found.verdict != .clean { findings.append(finding) }
            logs[partition] = found
            let applied = try recovery.applied(partition)
            if applied < found.log.lastIndex { left += found.log.lastIndex.raw - applied.raw }
        }
        // The founding wrote the first record of all of them, or of none.
        let empty = logs.keys.filter { logs[$0]?.log.isUnclaimed == true }
        if empty.count < map.groups.count || !settings.peers.isEmpty {
            let missing = Amnesia.endMissing(have: .zero, promised: LogIndex(1))
            for partition in empty.sorted() {
                logs[partition] = nil
                lost.append(LogFinding(partition: partition, verdict: .amnesia(missing)))
            }
        }
        let awaited = try successors(of: lost, recovery)
        try goOnWithout(lost, beside: logs.count, awaiting: awaited)
        shared.beginReplay(left)
        return (logs, findings, awaited)
    }

    /// The first start of a node founds a cluster: its own, until others join.
    private func foundCluster(_ logs: inout [PartitionID: RecoveredLog]) throws {
        let clock = HybridTimestamp(time.wall())
        var founding = Founding(
            ClusterID(bytes: keys.ring.clusterID),
            clock: clock
        )
        for partition in logs.keys.sorted() {
            try founding.begin(&logs[partition]!.log)
        }
        try logStore.write(founding.rows, sync: true)
        for partition in logs.keys { logs[partition]!.log.markDurable(logs[partition]!.log.tail) }
        try writeMark(founding.marks)
    }

    var maker: ReplicaMaker {
        var maker = ReplicaMaker(
            map: map,
            rows: stateStore,
            in: shared.spaces,
            keys: keys,
            server: ServerName(trusted: serverName)
        )
        maker.limits = settings.accounts
        maker.commandObserver = { [shared] in shared.runningCommand = $0 }
        maker.hasPeers = !settings.peers.isEmpty
        maker.raft.usesStoreLiveness = true
        maker.raft.batchesAppends = true
        maker.raft.delaysCommits = true
        maker.raft.catchUpReadBytes = NodeBounds.catchUpReadBytes
        maker.raft.vouchTicks = Int(settings.host.vouchTicks)
        // Only where a log begins is in it: what the log says is all there is.
        maker.raft.repeatsSnapshots = true
        maker.raft.maxUncommittedBytes = NodeBounds.uncommittedBytes
        maker.raft.maxApplyingBytes = NodeBounds.applyingBytes
        maker.raft.maxMessageBytes = settings.appendBytes
        maker.raft.maxInflightBytes = max(
            settings.appendBytes,
            NodeBounds.inflightBytes / map.groups.count
        )
        return maker
    }

    private func open(
        _ recovered: RecoveredLog,
        _ maker: ReplicaMaker
    ) throws {
        let replica = try maker.replica(of: recovered.log, seed: shared.random(32))
        shared.setApplied(replica.id, replica.applied)
        host.inbox.put(
            .control { turn in
                turn.add(replica)
                turn.campaignIfAlone(replica.id)
            }
        )
        if replica.id == .keys { shared.keyRowsMoved() }
    }

    package var replay: ReplayProgress { shared.replayProgress }

    /// Each partition as this node's replica sees it, in order. Waits for the host thread; empty
    /// once the node stops.
    package func partitions() -> [PartitionPicture] { look { $0.pictures() } ?? [] }

    /// The cluster as this node sees it. Waits for the host thread; nil once the node stops.
    package func cluster() -> ClusterPicture? { look { $0.clusterPicture() } ?? nil }

    private func look<Found: Sendable>(
        _ body: @escaping @Sendable (inout HostTurn) -> Found
    ) -> Found? {
        let done = Semaphore()
        let found = Mutex<Found?>(nil)
        let look: @Sendable (inout HostTurn) -> Void = { turn in
            let picture = body(&turn)
            found.withLock { $0 = picture }
            done.signal()
        }
        guard host.inbox.put(.control(look)) else { return nil }
        done.wait()
        return found.withLock { $0 }
    }

    /// Rows since the last flush: what a start would have to fold again.
    package var unflushed: (entries: Int, bytes: Int) { shared.unflushed() }

    /// Writes folded rows to disk, so that a start need not fold them again. Blocks until that is
    /// done, unless told not to `wait`.
    package func flush(wait: Bool = true) throws {
        shared.resetUnflushed()
        try stateStore.flush(wait: wait)
    }

    /// Answers what is under way and stops the threads. The stores stay open.
    package func stop() {
        liveness.stop()
        host.stop()
        catchUp.stop()
        storage.stop()
        // The storage thread finished what it had: some of it may be recorded.
        shared.answerAll(.outcomeUnknown)
    }
}
