import Primitives
import Raft

/// A violation of a Raft invariant.
struct Violation: Error, CustomStringConvertible {
    var description: String
}

/// One replica with a disk that loses unsynced writes and a state machine that lags behind the log.
final class SimulatedReplica<Storage: SimulatedStorage> {
    let id: ReplicaID
    var node: RaftNode<Storage.Log>?
    var storage: Storage
    var appendTasks: [(task: AppendTask, write: Storage.Write)] = []
    var applyTasks: [ApplyTask] = []
    var highestTerm = Term.zero

    init(_ id: ReplicaID, _ storage: Storage) {
        self.id = id
        self.storage = storage
    }
}

struct ClusterOptions {
    var replicas = 3
    var steps = 4_000
    var loss = 5
    var duplication = 5
    var changesMembers = true
    var showsWritesEarly = false
    var checkQuorum = true
    /// The maximum number of ticks at once. Higher values make the replicas' clocks run more
    /// unevenly.
    var ticks = 1
    /// Injects a bug: responses are sent before the writes on which they depend are durable.
    var respondsBeforeSync = false
}

/// A Raft simulation with replicas, a lossy network and a scheduler, all driven by one seed. Raft's
/// safety properties are checked against the whole history after every event.
final class RandomCluster<Storage: SimulatedStorage> {
    typealias Replica = SimulatedReplica<Storage>

    private var random: SeededGenerator
    private let options: ClusterOptions
    private(set) var replicas: [Replica] = []
    private var network: [Message] = []
    private var partition: Set<ReplicaID> = []
    private let founders: [ReplicaID]
    private var nextID: UInt64
    private var nextPayload: UInt64 = 0
    private var nextToken: UInt64 = 0

    // The history against which the invariants are checked.
    private var leaders: [Term: ReplicaID] = [:]
    private(set) var committed: [Entry] = []
    /// The log digest that the first replica to apply each committed entry computed.
    private var proofs: [[UInt8]] = []
    /// The highest known commit index at the time of each read request, by token.
    private var reads: [UInt64: LogIndex] = [:]
    private(set) var readsServed = 0
    private(set) var crashes = 0
    private(set) var changes = 0
    private(set) var snapshots = 0

    init(seed: UInt64, options: ClusterOptions) throws {
        random = SeededGenerator(seed: seed)
        self.options = options
        nextID = UInt64(options.replicas) + 1
        founders = (1...options.replicas).map { ReplicaID(UInt64($0)) }
        for id in founders { try add(id) }
    }

    private func add(_ id: ReplicaID) throws {
        let isEarly = options.showsWritesEarly
        let storage = try Storage(id, founders: founders, showsWritesEarly: isEarly)
        replicas.append(Replica(id, storage))
        try start(replicas[replicas.count - 1])
    }

    private func below(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    private func chance(_ percent: Int) -> Bool { below(100) < percent }

    private func start(_ replica: Replica) throws {
        var settings = RaftSettings(id: replica.id, seed: random.next())
        settings.electionTicks = 8
        settings.heartbeatTicks = 2
        settings.maxMessageBytes = 120
        settings.maxInflightMessages = 4
        settings.maxInflightBytes = 200
        settings.maxApplyingBytes = 200
        settings.preVote = replica.id.raw % 4 != 0
        settings.checkQuorum = options.checkQuorum
        settings.batchesAppends = replica.id.raw % 3 != 0
        replica.node = try replica.storage.start(settings)
    }

    // MARK: Running

    func run() throws {
        var crashRate = 0
        var campaignRate = 0
        var phaseEnd = 0
        for step in 0..<options.steps {
            // Alternate calm and faulty phases, because nothing would be committed under constant
            // faults.
            if step == phaseEnd {
                phaseEnd += 50 + below(350)
                crashRate = [0, 0, 1, 4, 12][below(5)]
                campaignRate = [0, 0, 0, 4][below(4)]
                cut()
            }
            let replica = replicas[below(replicas.count)]
            if below(200) < crashRate { try crashOrStart(replica) }
            if below(200) < campaignRate { replica.node?.campaign() }
            switch below(100) {
            case 0..<45: for _ in 0..<(1 + below(16)) { try deliverOne() }
            case 45..<60: try work(replica)
            case 60..<75: for _ in 0..<(1 + below(options.ticks)) { replica.node?.tick() }
            case 75..<85: propose(at: replicas.first { $0.node?.isLeader ?? false } ?? replica)
            case 85..<88: read(at: replica)
            case 88: for reader in replicas { read(at: reader) }
            case 89..<92: compact(replica)
            case 92: try changeMembers(at: replica)
            case 93: transfer(from: replica)
            case 94: report(at: replica)
            default: try drain(replica)
            }
            try check(replica)
        }
        try heal()
    }

    /// Removes all faults and checks that the replicas converge promptly.
    private func heal() throws {
        partition = []
        for replica in replicas where replica.node == nil { try start(replica) }
        for round in 0..<400 {
            for replica in replicas { replica.node?.tick() }
            for _ in 0..<20 {
                for replica in replicas { try drain(replica) }
                let sent = network
                network = []
                for message in sent { try deliver(message) }
            }
            for replica in replicas { try check(replica) }
            if round % 10 == 5 { try maintain() }
            if round % 20 == 19, isSettled { return }
        }
        throw Violation(description: "no agreement after healing: \(summary)")
    }

    /// Does the work that the owner of a Raft group must do: reports lost snapshots and leaves
    /// joint configurations.
    private func maintain() throws {
        for replica in replicas {
            try replica.storage.flush()
            compact(replica)
            guard let node = replica.node, node.isLeader else { continue }
            if node.configuration.isJoint { _ = try? replica.node!.propose(.leaveJoint) }
            for member in node.status().members where member.state == .snapshot {
                replica.node!.report(.snapshotFailed(member.id))
            }
        }
    }

    private var members: [Replica] {
        guard let leader = replicas.first(where: { $0.node?.isLeader ?? false }) else { return [] }
        let ids = leader.node!.configuration.members
        return replicas.filter { ids.contains($0.id) }
    }

    private var isSettled: Bool {
        let group = members
        guard let first = group.first, !first.node!.configuration.isJoint else { return false }
        return group.allSatisfy {
            $0.node!.last == first.node!.last && $0.storage.applied == first.node!.last.index
        }
    }

    private var summary: String {
        replicas.map { replica in
            guard let node = replica.node else { return "\(replica.id): down" }
            return "\(replica.id): \(node.role) t\(node.term) last \(node.last.term)/"
                + "\(node.last.index) c\(node.commitIndex) a\(replica.storage.applied) "
                + "\(node.configuration)"
        }.joined(separator: "\n")
    }

    private func deliverOne() throws {
        guard !network.isEmpty else { return }
        // Deliver mostly in order, but sometimes reorder.
        let position = chance(80) ? 0 : below(network.count)
        let message = network[position]
        if !chance(options.duplication) { network.remove(at: position) }
        if chance(options.loss) { return }
        if partition.contains(message.from) != partition.contains(message.to) { return }
        try deliver(message)
    }

    private func deliver(_ message: Message) throws {
        guard let replica = replicas.first(where: { $0.id == message.to }), replica.node != nil
        else { return }
        do {
            try replica.node!.step(message)
        } catch .unknownPeer, .proposalDropped {
            return
        } catch {
            throw Violation(description: "\(replica.id): \(error) on \(message)")
        }
        try check(replica)
    }

    /// Performs part of a replica's pending work, in one of the permitted orders.
    private func work(_ replica: Replica) throws {
        try takeReady(replica)
        if chance(60) { try finishAppend(replica) }
        if chance(60) { try finishApply(replica) }
    }

    private func drain(_ replica: Replica) throws {
        for _ in 0..<50 {
            guard let node = replica.node else { return }
            guard node.hasReady || !replica.appendTasks.isEmpty || !replica.applyTasks.isEmpty
            else { return }
            try takeReady(replica)
            try finishAppend(replica)
            try finishApply(replica)
        }
    }

    private func takeReady(_ replica: Replica) throws {
        guard replica.node?.hasReady ?? false else { return }
        let ready = replica.node!.takeReady()
        network += ready.messages
        for read in ready.readStates {
            if let known = reads.removeValue(forKey: read.token) {
                readsServed += 1
                if read.index < known { failedRead = "read at \(read.index), known \(known)" }
            }
        }
        if let task = ready.append {
            if options.respondsBeforeSync { network += task.responses }
            replica.appendTasks.append((task, try replica.storage.begin(task, in: &replica.node!)))
        }
        if let task = ready.apply { replica.applyTasks.append(task) }
    }

    private var failedRead: String?

    private func finishAppend(_ replica: Replica) throws {
        guard replica.node != nil, !replica.appendTasks.isEmpty else { return }
        let (task, write) = replica.appendTasks.removeFirst()
        let syncs = task.mustSync || chance(30)
        try replica.storage.finish(write, syncs: syncs, in: &replica.node!)
        if let snapshot = task.snapshot { try install(snapshot, at: replica) }
        for message in task.responses { try checkDurability(message, by: replica) }
        for message in task.acknowledgement.ownResponses {
            try checkDurability(message, by: replica)
        }
        network += task.responses
        replica.node!.appended(task.acknowledgement)
    }

    /// Installs a snapshot. Its state normally arrives out of band, and here it comes from the
    /// committed history.
    private func install(_ snapshot: SnapshotMetadata, at replica: Replica) throws {
        guard snapshot.index.raw <= UInt64(committed.count),
            committed[Int(snapshot.index.raw) - 1].term == snapshot.term
        else { throw Violation(description: "a snapshot of what is not committed") }
        snapshots += 1
        replica.storage.install(snapshot)
        replica.applyTasks = []
    }

    private func finishApply(_ replica: Replica) throws {
        guard replica.node != nil, !replica.applyTasks.isEmpty else { return }
        let task = replica.applyTasks.removeFirst()
        for entry in task.entries where entry.index > replica.storage.applied {
            guard entry.index == replica.storage.applied.next else {
                throw Violation(description: "\(replica.id) skips to \(entry.index)")
            }
            guard entry.index <= replica.storage.stored.last else {
                throw Violation(description: "\(replica.id) applies what is not durable")
            }
            try record(entry, by: replica)
            if try replica.storage.apply(entry, in: &replica.node!) { changes += 1 }
        }
        replica.node!.applied(upTo: task.entries.last!.index, bytes: task.bytes)
        if chance(30) { try replica.storage.flush() }
    }

    private func propose(at replica: Replica) {
        nextPayload += 1
        _ = try? replica.node?.propose(
            (0..<(1 + below(3))).map { _ in Storage.command(nextPayload, bytes: below(40)) }
        )
    }

    private func read(at replica: Replica) {
        guard replica.node != nil else { return }
        nextToken += 1
        let known = replicas.compactMap { $0.node?.commitIndex }.max() ?? .zero
        reads[nextToken] = max(known, LogIndex(UInt64(committed.count)))
        replica.node!.readIndex(token: nextToken)
    }

    private func crashOrStart(_ replica: Replica) throws {
        if replica.node == nil { return try start(replica) }
        crashes += 1
        replica.node = nil
        replica.appendTasks = []
        replica.applyTasks = []
        replica.storage.crash()
        if chance(70) { try start(replica) }
    }

    private func cut() {
        partition = []
        switch below(10) {
        case 0..<4: break
        case 4..<7:
            // Isolating the leader is the most demanding network partition.
            if let leader = replicas.first(where: { $0.node?.isLeader ?? false }) {
                partition.insert(leader.id)
            }
        default: for replica in replicas where chance(40) { partition.insert(replica.id) }
        }
    }

    /// Trims the log up to what the state machine would retain after a crash.
    private func compact(_ replica: Replica) {
        guard replica.node != nil else { return }
        replica.storage.compact(leaving: UInt64(below(3)), in: &replica.node!)
    }

    private func changeMembers(at replica: Replica) throws {
        guard options.changesMembers, let node = replica.node, node.isLeader else { return }
        if node.configuration.isJoint {
            _ = try? replica.node!.propose(.leaveJoint)
            return
        }
        var steps: [ConfigurationChange.Step] = []
        for _ in 0..<(1 + below(2)) {
            let members = node.configuration.members
            let member = members[below(members.count)]
            switch below(4) {
            case 0 where replicas.count < 8:
                let fresh = ReplicaID(nextID)
                nextID += 1
                try add(fresh)
                steps.append(.init(chance(50) ? .addVoter : .addLearner, fresh))
            case 1 where node.configuration.voters.count > 2: steps.append(.init(.remove, member))
            case 2: steps.append(.init(.addVoter, member))
            default:
                if node.configuration.voters.count > 2 { steps.append(.init(.addLearner, member)) }
            }
        }
        if steps.isEmpty { return }
        let transition: ConfigurationChange.Transition = chance(60) ? .auto : .explicit
        _ = try? replica.node!.propose(ConfigurationChange(steps, transition: transition))
    }

    private func transfer(from replica: Replica) {
        guard let members = replica.node?.configuration.members, !members.isEmpty else { return }
        replica.node!.transferLeadership(to: members[below(members.count)])
    }

    private func report(at replica: Replica) {
        let peer = replicas[below(replicas.count)].id
        let events: [PeerEvent] = [.unreachable(peer), .snapshotFailed(peer), .snapshotDone(peer)]
        replica.node?.report(events[below(3)])
    }

    // MARK: - Invariants

    /// Checks State Machine Safety: all replicas apply the same entry, with the same preceding
    /// history, at each index.
    private func record(_ entry: Entry, by replica: Replica) throws {
        let position = Int(entry.index.raw) - 1
        let proof = try replica.storage.proof(of: entry.index, in: replica.node!)
        if position == committed.count {
            committed.append(entry)
            proofs.append(proof)
        } else if position > committed.count || committed[position] != entry {
            throw Violation(description: "\(replica.id) applies another entry at \(entry.index)")
        } else if proofs[position] != proof {
            throw Violation(description: "\(replica.id) has another chain at \(entry.index)")
        }
    }

    /// Checks that an outgoing response depends only on durable state.
    private func checkDurability(_ message: Message, by replica: Replica) throws {
        if message.rejects { return }
        let (stored, last) = replica.storage.stored
        switch message.kind {
        case .voteResponse:
            guard
                stored.term > message.term
                    || (stored.term == message.term && stored.vote == message.to)
            else { throw Violation(description: "\(replica.id) votes before its disk does") }
        case .appendResponse where message.term == stored.term:
            guard message.index <= last else {
                throw Violation(description: "\(replica.id) acknowledges what is not durable")
            }
        default: break
        }
    }

    private func check(_ replica: Replica) throws {
        if let failedRead { throw Violation(description: failedRead) }
        guard let node = replica.node else { return }
        // Check Election Safety.
        if node.isLeader {
            let other = leaders[node.term] ?? node.id
            guard other == node.id else {
                throw Violation(description: "two leaders in term \(node.term)")
            }
            if leaders.updateValue(node.id, forKey: node.term) == nil {
                try checkCompleteness(of: node)
            }
        }
        // The stored term never decreases, even across a crash.
        let stored = replica.storage.stored.hardState.term
        guard stored >= replica.highestTerm else {
            throw Violation(description: "\(replica.id) forgot term \(replica.highestTerm)")
        }
        replica.highestTerm = stored
        guard node.appliedIndex <= node.commitIndex, node.commitIndex <= node.last.index else {
            throw Violation(description: "\(replica.id): applied ≤ committed ≤ last is broken")
        }
    }

    /// Checks Leader Completeness: a new leader has every committed entry.
    private func checkCompleteness(of node: RaftNode<Storage.Log>) throws {
        guard node.last.index.raw >= UInt64(committed.count) else {
            throw Violation(description: "leader \(node.id) lacks committed entries")
        }
    }
}
