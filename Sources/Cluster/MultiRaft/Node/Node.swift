package import Encryption
package import Homeserver
package import KeyValue
import MatrixModel
package import MessageLog
package import Partitions
import Platform
package import Primitives
package import Projections
import Raft
import Synchronization

/// The IDs of the server keys, which are the first keys in the key partition.
package enum ServerSecret: UInt64, Sendable, CaseIterable {
    case signingSeed = 1
    case pepper = 2
    case tokenMAC = 3
}

/// The result of checking one partition's log, for reporting to an administrator.
package struct LogFinding: Sendable {
    package var partition: PartitionID
    package var result: LogCheckResult
}

/// An error that prevents a node from starting, continuing or serving a read.
package enum NodeError: Error, Sendable {
    /// These logs have lost acknowledged writes or cannot be applied. No data was modified.
    case logsLost([LogFinding])
    case invalidServerName(String)
    case outOfService(PartitionID)
    /// The only voter has lost acknowledged writes. Another node has replicas but cannot become
    /// leader. No data was modified.
    case onlyVoterLost([LogFinding], copiesAt: NodeID)
    /// The control partition's log does not identify the cluster.
    case missingTimeline
    /// A partition's commit index could not be confirmed in time, because its leader is unreachable
    /// or there is no leader.
    case unconfirmed
    case stopped
}

/// The multi-Raft runtime of one `warblerd` process. It hosts the replicas of all partitions,
/// accepts commands and provides read views.
///
/// The replicas run in iterations of the Raft scheduler. The node's interface can be called from
/// any thread.
package final class Node<Store: KeyValueStore>: Sendable {
    package typealias Keys = KeyDirectory<Store>

    package let serverName: String
    package let map: PartitionMap
    package let keys: Keys
    package let logStore: Store
    let stateStore: Store
    package let settings: NodeSettings
    let scheduler: SchedulerThread<Store>
    let storage: StorageThread
    let liveness: LivenessThread
    let catchUp = CatchUpThread()
    let transfers: TransferThread
    let snapshotThread = SnapshotThread()
    let shared: NodeShared
    package let time: NodeTime
    let writeWatermark: @Sendable ([WatermarkEntry]) throws -> Void
    let delegate: any NodeDelegate
    let failed: @Sendable (any Error) -> Void

    /// - Parameter entropy: Returns fresh random bytes from the kernel.
    /// - Parameter time: The source of the current time.
    /// - Parameter writeWatermark: Updates the durability watermark after log syncs.
    /// - Parameter failed: Called once when the node must stop because its disk can no longer be
    ///   trusted.
    package init(
        settings: NodeSettings,
        log: Store,
        state: Store,
        ring: ClusterKeyRing,
        entropy: @escaping @Sendable (Int) -> [UInt8],
        time: NodeTime = .machine,
        writeWatermark: @escaping @Sendable ([WatermarkEntry]) throws -> Void,
        delegate: any NodeDelegate,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.settings = settings
        serverName = settings.serverName
        let map = PartitionMap(count: settings.partitions)
        self.map = map
        logStore = log
        stateStore = state
        keys = KeyDirectory(store: state, ring: ring)
        let shared = NodeShared(entropy: entropy)
        self.shared = shared
        shared.topology = Topology(map)
        shared.raiseFeatureLevel(to: settings.release.levels.lowerBound)
        self.time = time
        self.writeWatermark = writeWatermark
        self.delegate = delegate
        self.failed = failed
        let scheduler = SchedulerThread<Store>(failed: failed)
        self.scheduler = scheduler
        transfers = TransferThread(failed: failed)
        let liveness = LivenessThread(failed: failed)
        self.liveness = liveness
        storage = StorageThread(
            write: { [observe = settings.observeLogSync] rows, sync in
                guard sync, let observe else { return try log.write(rows, sync: sync) }
                let began = time.monotonic()
                try log.write(rows, sync: true)
                observe(time.monotonic().nanoseconds(since: began))
            },
            writeWatermark: writeWatermark,
            synced: { batch in
                liveness.diskSynced()
                scheduler.submitInline(.input(.logSynced(batch: batch)))
            },
            failed: failed
        )
    }

    // MARK: Commands

    /// Returns a random ID for a command that has no transaction ID of its own.
    package func mintCommandID() -> CommandID { shared.mintCommandID() }

    package func random(_ count: Int) -> [UInt8] { shared.random(count) }

    /// Enables or disables proposals. While they are disabled, the node's Raft replicas reject
    /// every proposal, but reads continue.
    package func acceptProposals(_ accepts: Bool) {
        scheduler.inbox.put(.input(.acceptProposals(accepts)))
    }

    // MARK: Reads

    /// Calls `done` with nil once the state store contains everything that was committed at the
    /// time of the call (ReadIndex), or with an error if that cannot be confirmed.
    ///
    /// `done` is called once, in a scheduler iteration, and must be quick.
    package func readBarrier(
        _ partitions: [PartitionID],
        _ done: @escaping @Sendable (NodeError?) -> Void
    ) {
        guard !partitions.isEmpty else { return done(nil) }
        // A single node records this too. A request may have arrived before the node knew that it
        // was alone, and that request repeats its barrier until it finds the record.
        let began = time.monotonic()
        let token = shared.register(read: { [self] index in
            guard index == nil else {
                for id in partitions { shared.recordUpToDate(id, at: began) }
                return done(nil)
            }
            let unavailable = partitions.first { !isServed($0) }
            done(unavailable.map { NodeError.outOfService($0) } ?? NodeError.unconfirmed)
        })
        if !scheduler.inbox.put(.input(.read(partitions, token: token))) {
            shared.complete([.read(token: token, nil)])
        }
    }

    /// Returns once the state store contains everything that was committed at the time of the call.
    package func readBarrier(_ partitions: [PartitionID]) async throws {
        let error: NodeError? = await withCheckedContinuation { continuation in
            readBarrier(partitions) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }

    /// Returns a consistent snapshot of the state store. Reads of partitions that are out of
    /// service fail.
    package func view() -> NodeView<Store.View> {
        view(isServed: true) { store, _ in store.view() }
    }

    /// Returns a snapshot that includes partitions that are out of service, for recovering the data
    /// that remains.
    package func storedView() -> NodeView<Store.View> {
        view(isServed: false) { store, _ in store.view() }
    }

    package func key(_ id: UInt64) -> KeyLookup { keys.key(id) }

    package func serverSecret(_ which: ServerSecret) -> SecretKey {
        guard case .found(let key) = keys.key(which.rawValue) else {
            preconditionFailure("the server keys were requested before the node loaded them")
        }
        return key
    }

    /// A timestamp at or after that of every log entry on this node, even if the system clock was
    /// set back.
    package var clock: HybridTimestamp { shared.clock }

    /// The cluster and its timeline. Sync tokens are tied to this value.
    package var timeline: Timeline { shared.timeline }

    /// The node's ID in the cluster.
    package var number: NodeID { shared.node }

    /// The scheduler's load as of its last pass.
    package var schedulerLoad: SchedulerLoad { scheduler.load.withLock { $0 } }
    package var storageStatistics: StorageCounters { storage.statistics }
    package func applied(_ partition: PartitionID) -> LogIndex { shared.applied(partition) }

    // MARK: Lifecycle

    /// Recovers every partition and blocks until this node serves them all: it leads the partitions
    /// that it can lead, and has caught up with the leaders of the rest.
    ///
    /// - Parameter watermark: The durability watermark as it was found on disk.
    /// - Parameter willBegin: Called after all logs have been checked and before anything is
    ///   written. It receives the new watermark entries, because the stored watermark can lag
    ///   behind the logs.
    package func start(
        watermark: DurabilityWatermark?,
        willBegin: ([WatermarkEntry]) throws -> Void = { _ in },
        progress: @Sendable (String) -> Void
    ) throws -> [LogFinding] {
        let stored = try recover(
            watermark: watermark,
            usesThreads: true,
            willBegin: willBegin,
            progress: progress
        )
        try replayInParallel(stored.logs.filter { $0.value.checkResult == .clean }.mapValues(\.log))
        storage.start()
        scheduler.start { [self] in loop(floor: stored.floor) }
        catchUp.start { [scheduler] in scheduler.inbox.put(.input($0)) }
        snapshotThread.start { [scheduler] in scheduler.inbox.put(.input($0)) }
        transfers.start(for: self)
        liveness.start { [self] in livenessLoop(stored) }
        try open(stored, progress)
        awaitServing(progress)
        try beginServing()
        return stored.findings
    }

    /// The state that startup recovered from the disks.
    struct RecoveredNode {
        fileprivate var logs: [PartitionID: RecoveredLog]
        let findings: [LogFinding]
        /// The replicas that must be recreated.
        let awaited: AwaitedReplicas
        let floor: HybridTimestamp
        /// The sequence number of this start.
        let bootEpoch: UInt64

        /// The ID of this node, taken from its existing or awaited replicas.
        var node: NodeID {
            (logs[.control]?.log.hardState.replica ?? awaited.replicas.first?.id)?.node ?? NodeID(0)
        }
    }

    /// Reads and validates the stored state. If the disks are empty, it bootstraps a cluster first.
    func recover(
        watermark: DurabilityWatermark?,
        usesThreads: Bool = false,
        willBegin: ([WatermarkEntry]) throws -> Void,
        progress: (String) -> Void
    ) throws -> RecoveredNode {
        guard ServerName(serverName) != nil else { throw NodeError.invalidServerName(serverName) }
        let bootEpoch = DurabilityWatermark.bootEpoch(after: watermark)
        shared.begin(bootEpoch: watermark == nil ? shared.randomBootEpoch() : bootEpoch)
        try loadRowsFromSnapshots(usesThreads: usesThreads, progress)
        var (logs, findings, awaited) = try recover(watermark)
        let floor = try ClockFloor.stored(in: logStore)
        try checkKeyRing(against: logs[.control]?.log)
        try willBegin(logs.values.map(\.log.watermarkEntry) + awaited.watermarkEntries)
        if awaited.replicas.isEmpty, logs.values.allSatisfy({ $0.log.isUnclaimed }) {
            try bootstrapCluster(&logs)
        }
        try discardIncompleteSnapshots()
        shared.spaces = try assignRowSpaces(map.groups, progress)
        keys.use(shared.spaces[.keys])
        shared.readTopology(from: stateStore, map)
        let stored = RecoveredNode(
            logs: logs,
            findings: findings,
            awaited: awaited,
            floor: floor,
            bootEpoch: bootEpoch
        )
        shared.node = stored.node
        return stored
    }

    func loop(floor: HybridTimestamp) -> SchedulerLoop<Store> {
        let turn = ReplicaScheduler(
            settings: settings.scheduler,
            floor: floor,
            numbers: shared.schedulerTokens,
            snapshotStores: SnapshotStores(
                log: logStore,
                state: stateStore,
                layout: settings.layout
            )
        )
        return SchedulerLoop(turn, of: self)
    }

    func livenessLoop(_ stored: RecoveredNode) -> LivenessLoop {
        LivenessLoop(
            stored.node,
            bootEpoch: stored.bootEpoch,
            floor: stored.logs.isEmpty ? nil : stored.floor,
            livenessEffects,
            time
        )
    }

    /// Adds a replica of every partition that can be served to the scheduler.
    func open(_ stored: RecoveredNode, _ progress: (String) -> Void) throws {
        let maker = self.maker
        let all = map.groups
        let peers = settings.peers
        if !peers.isEmpty { scheduler.inbox.put(.control { $0.setPeers(peers) }) }
        expect(stored.awaited)
        if !peers.isEmpty, !stored.findings.isEmpty {
            progress(
                "repairing corrupt log entries in \(stored.findings.count) partitions from other nodes"
            )
        }
        for (done, partition) in all.enumerated() {
            if let log = stored.logs[partition] {
                try isolatingFaults(partition) { try open(log, maker) }
            }
            if done % 16 == 15 { progress("opened \(done + 1) of \(all.count) partitions") }
        }
    }

    /// Calls `done`, which must be quick, once every partition is either served on this node or out
    /// of service.
    func whenServing(_ done: @escaping @Sendable () -> Void) {
        let token = shared.register(read: { _ in done() })
        scheduler.inbox.put(.input(.awaitReady(map.groups, token: token)))
    }

    /// Completes startup after the state store has caught up with the logs.
    func beginServing() throws {
        guard keys.signer != nil else {
            throw KeyError(
                .keyUnknownEpoch,
                "The server's keys are wrapped with a key epoch that is not in the cluster key ring",
                remedy: "Restore the most recent keys/CLUSTER-KEYRING of this node. If you have "
                    + "accepted the loss of entries of the partition `keys`, restore a backup instead"
            )
        }
        // The scheduler already serves the partition, but readers may see its fault cleared
        // slightly later.
        shared.setTimeline(try storedTimeline())
        shared.endReplay()
        // Flush so that a node in a crash loop does not have more to replay at each start.
        if shared.unflushed().entries >= NodeBounds.flushAfterReplayEntries {
            try flush(wait: false)
        }
    }

    /// Returns the log of every partition that can be served, or throws if the node must not start.
    private func recover(
        _ watermark: DurabilityWatermark?
    ) throws -> (
        logs: [PartitionID: RecoveredLog], findings: [LogFinding], awaited: AwaitedReplicas
    ) {
        var recovery = LogRecovery(
            log: logStore,
            rows: stateStore,
            watermark: watermark,
            release: settings.release
        )
        recovery.settings.cacheBytesMax = NodeBounds.logCacheBytes(partitions: settings.partitions)
        var logs: [PartitionID: RecoveredLog] = [:]
        var findings: [LogFinding] = []
        var lost: [LogFinding] = []
        var pendingEntries: UInt64 = 0
        for partition in map.groups {
            let found = try recovery.recover(partition)
            let finding = LogFinding(partition: partition, result: found.checkResult)
            if try recovery.isUnusable(found) {
                lost.append(finding)
                continue
            }
            if try recovery.needsSnapshotFromPeers(found.log) {
                // The Raft snapshot stands for the entries up to the log's base.
                let result = LogCheckResult.corruptEntries([found.log.base.index])
                lost.append(LogFinding(partition: partition, result: result))
                continue
            }
            if found.checkResult != .clean { findings.append(finding) }
            logs[partition] = found
            let applied = try recovery.applied(partition)
            if applied < found.log.lastIndex {
                pendingEntries += found.log.lastIndex.raw - applied.raw
            }
        }
        // Bootstrap writes the first entry of all logs atomically, so an empty log among non-empty
        // logs has lost data.
        let empty = logs.keys.filter { logs[$0]?.log.isUnclaimed == true }
        if empty.count < map.groups.count || !settings.peers.isEmpty {
            let missing = DurabilityViolation.endMissing(have: .zero, acknowledged: LogIndex(1))
            for partition in empty.sorted() {
                logs[partition] = nil
                lost.append(LogFinding(partition: partition, result: .durabilityViolation(missing)))
            }
        }
        let awaited = try successors(of: lost, recovery)
        try takeOutOfService(lost, servedCount: logs.count, awaiting: awaited)
        shared.beginReplay(pendingEntries)
        return (logs, findings, awaited)
    }

    /// Bootstraps a single-node cluster at the first start. Other nodes can join it later.
    private func bootstrapCluster(_ logs: inout [PartitionID: RecoveredLog]) throws {
        var bootstrap = Bootstrap(
            ClusterID(bytes: keys.ring.clusterID),
            clock: HybridTimestamp(time.wall()),
            level: settings.release.levels.upperBound
        )
        for partition in logs.keys.sorted() {
            try bootstrap.begin(&logs[partition]!.log)
        }
        try logStore.write(bootstrap.rows, sync: true)
        for partition in logs.keys { logs[partition]!.log.markDurable(logs[partition]!.log.tail) }
        try writeWatermark(bootstrap.watermarks)
    }

    var maker: ReplicaFactory {
        var maker = ReplicaFactory(
            map: map,
            rows: stateStore,
            in: shared.spaces,
            keys: keys,
            server: ServerName(trusted: serverName)
        )
        maker.limits = settings.accounts
        maker.homes = shared.homes
        maker.layout = settings.layout
        maker.commandObserver = { [shared] in shared.runningCommand = $0 }
        maker.hasPeers = !settings.peers.isEmpty
        maker.raft.usesStoreLiveness = true
        maker.raft.yieldsToRivals = true
        maker.raft.batchesAppends = true
        maker.raft.delaysCommits = true
        maker.raft.catchUpReadBytes = NodeBounds.catchUpReadBytes
        maker.raft.rollbackCheckTicks = Int(settings.scheduler.rollbackCheckTicks)
        // A follower downloads a Raft snapshot for as long as the leader repeats its offer.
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
        _ maker: ReplicaFactory
    ) throws {
        let snapshot = try usableSnapshot(of: recovered.log.partition)
        let replica = try maker.replica(
            of: recovered.log,
            snapshot: snapshot,
            seed: shared.random(32)
        )
        try shared.homes.load(StateReader(shared.spaces[replica.id], stateStore))
        shared.setApplied(replica.id, replica.applied)
        scheduler.inbox.put(
            .control { turn in
                turn.add(replica)
                turn.campaignIfAlone(replica.id)
            }
        )
        if replica.id == .keys { shared.keyRowsChanged() }
    }

    package var replay: ReplayProgress { shared.replayProgress }

    /// Returns the status of each local replica, in partition order. Blocks on the scheduler
    /// thread, and returns an empty list once the node is stopping.
    package func partitions() -> [PartitionStatus] { inspect { $0.statuses() } ?? [] }

    /// Returns this node's view of the cluster. Blocks on the scheduler thread, and returns nil
    /// once the node is stopping.
    package func cluster() -> ClusterStatus? { inspect { $0.clusterStatus() } ?? nil }

    func inspect<Found: Sendable>(
        _ body: @escaping @Sendable (inout ReplicaScheduler) -> Found
    ) -> Found? {
        let done = Semaphore()
        let found = Mutex<Found?>(nil)
        let inspect: @Sendable (inout ReplicaScheduler) -> Void = { turn in
            let value = body(&turn)
            found.withLock { $0 = value }
            done.signal()
        }
        guard scheduler.inbox.put(.control(inspect)) else { return nil }
        done.wait()
        return found.withLock { $0 }
    }

    /// The amount applied since the last flush, which a restart would have to replay.
    package var unflushed: (entries: Int, bytes: Int) { shared.unflushed() }

    /// Flushes the state store to disk, so that a restart need not replay the applied entries.
    /// Blocks until the flush is complete, unless `wait` is false.
    package func flush(wait: Bool = true) throws {
        shared.resetUnflushed()
        try stateStore.flush(wait: wait)
    }

    /// Stops the threads and completes all in-flight requests. The stores remain open.
    package func stop() {
        liveness.stop()
        transfers.stop()
        scheduler.stop()
        catchUp.stop()
        snapshotThread.stop()
        storage.stop()
        // The storage thread has finished its queued writes, so some of these commands may be in
        // the log.
        shared.completeAll(.outcomeUnknown)
    }
}
