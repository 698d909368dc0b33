import Encryption
import Homeserver
import KeyValue
import MessageLog
import Partitions
import Primitives
import Projections
import Testing

import MultiRaft

/// A three-node test cluster in which each node has its own key ring and `KeyRingLoop`.
final class KeyRingCluster {
    typealias Loop = KeyRingLoop<MemoryKeyValueStore>

    /// A node's state apart from its stores.
    final class Member {
        let id: NodeID
        let ring: MemoryKeyRingFiles
        fileprivate(set) var loop: Loop?
        /// The steps that the node's loop has performed.
        fileprivate(set) var steps: [Loop.Step] = []
        /// Whether all messages to and from this node are dropped.
        var isCutOff = false

        fileprivate init(_ id: NodeID, _ ring: ClusterKeyRing) {
            self.id = id
            self.ring = MemoryKeyRingFiles(ring)
        }
    }

    /// The state that the cluster's closures modify, kept separate from the cluster itself.
    private final class State {
        let members: [Member]
        var generator: SeededGenerator
        /// Whether messages are lost, duplicated and delayed.
        var isUnreliable = false
        var late: [SteppedCluster.Envelope] = []
        var cutsOffWhenEpochBegins = false
        /// The nodes that lost power between the writes of their two key ring files.
        var dead: [NodeID] = []

        init(_ members: [Member], seed: UInt64) {
            self.members = members
            generator = SeededGenerator(seed: seed)
        }

        func oneIn(_ bound: UInt64) -> Bool { generator.next() % bound == 0 }

        func member(_ id: NodeID) -> Member { members[Int(id.raw) - 1] }

        func step(_ id: NodeID) throws -> Bool {
            let member = member(id)
            guard !dead.contains(id), let loop = member.loop, loop.isDue else { return false }
            do {
                if let step = try loop.advance() { note(step, of: member) }
            } catch is MemoryKeyRingFiles.PowerCut {
                dead.append(id)
            } catch is KeyErasureError {
                // Leadership moved to another node during this step. The loop retries later.
            }
            return true
        }

        private func note(_ step: Loop.Step, of member: Member) {
            member.steps.append(step)
            guard cutsOffWhenEpochBegins, case .epochBegun = step else { return }
            for member in members { member.isCutOff = true }
        }

        func delivers(_ envelope: SteppedCluster.Envelope) -> Bool {
            guard !member(envelope.from).isCutOff, !member(envelope.to).isCutOff else {
                return false
            }
            guard isUnreliable else { return true }
            if oneIn(8) { late.append(envelope) }
            return !oneIn(8)
        }
    }

    let cluster: SteppedCluster
    private let state: State
    var members: [Member] { state.members }
    var isUnreliable: Bool {
        get { state.isUnreliable }
        set { state.isUnreliable = newValue }
    }

    init(seed: UInt64 = 1, level: FeatureLevel? = nil) throws {
        let firstNode = MemoryNode()
        let members = (1...3).map { number in
            Member(
                NodeID(UInt32(number)),
                ClusterKeyRing(
                    joining: firstNode.ring.handover,
                    root: SecretKey([UInt8](repeating: UInt8(number), count: 32)),
                    random: randomBytes
                )
            )
        }
        let state = State(members, seed: seed)
        self.state = state
        cluster = try SteppedCluster(
            nodes: members.count,
            partitions: 1,
            level: level,
            firstNode: firstNode,
            with: SteppedCluster.Companion(
                ring: { state.member($0).ring.state.current },
                started: { node, id in
                    state.dead.removeAll { $0 == id }
                    state.member(id).loop = Loop(node, ring: state.member(id).ring.store)
                },
                step: { try state.step($0) }
            )
        )
        cluster.delivers = { state.delivers($0) }
        try run { cluster in cluster.members.allSatisfy { cluster.node($0)?.keys.signer != nil } }
    }

    func node(_ member: Member) -> Node<MemoryKeyValueStore>? { cluster.nodes[member.id]?.node }

    // MARK: Running

    func start(_ member: Member) throws { try cluster.start(member.id) }

    func crash(_ member: Member) {
        guard node(member) != nil else { return }
        member.loop = nil
        cluster.crash(member.id)
    }

    /// Runs until a condition holds, for at most one simulated minute.
    func run(until isDone: (KeyRingCluster) throws -> Bool) throws {
        try cluster.run {
            for id in state.dead { crash(state.member(id)) }
            state.dead = []
            let late = state.late
            state.late = []
            for envelope in late { cluster.nodes[envelope.to]?.node.receive(envelope.message) }
            return try isDone(self)
        }
    }

    func run(milliseconds: Int) throws {
        var left = milliseconds / 10
        try run { _ in
            left -= 1
            return left < 0
        }
    }

    func startAll() throws {
        for member in members where node(member) == nil { try start(member) }
    }

    // MARK: Key operations

    /// Submits a command to the leader of the key partition.
    @discardableResult
    func perform(_ action: Command.Action) throws -> CommandResult {
        let command = Command(
            id: CommandID(high: 7, low: state.generator.next()),
            resultLifetime: Command.generatedIDLifetime,
            action: action
        )
        guard case .completed(let result, _) = try cluster.perform(command, in: .keys) else {
            throw SteppedCluster.Stuck()
        }
        return result
    }

    func change(_ node: NodeID, _ change: ChangeNode.Change) throws {
        let command = Command(
            id: CommandID(high: 7, low: state.generator.next()),
            resultLifetime: Command.generatedIDLifetime,
            action: .changeNode(ChangeNode(node, change))
        )
        _ = try cluster.perform(command, in: .control)
    }

    func makeKey() throws -> UInt64 {
        guard
            case .text(let first) = try perform(
                .createKeys(CreateKeys(partition: .keys, count: 1))
            ), let id = UInt64(first)
        else { throw SteppedCluster.Stuck() }
        return id
    }

    func destroy(_ id: UInt64) throws { try perform(.destroyKeys(DestroyKeys([id]))) }

    /// Destroys a key and isolates all nodes in the step in which one of them begins a wrap epoch.
    /// Returns that node.
    func destroyAndCutOff(_ id: UInt64) throws -> Member {
        state.cutsOffWhenEpochBegins = true
        defer { state.cutsOffWhenEpochBegins = false }
        let command = Command(
            id: CommandID(high: 7, low: state.generator.next()),
            resultLifetime: Command.generatedIDLifetime,
            action: .destroyKeys(DestroyKeys([id]))
        )
        for member in members { node(member)?.submit(command, to: .keys) { _ in } }
        func initiator() -> Member? {
            members.first { member in
                member.steps.contains { if case .epochBegun = $0 { true } else { false } }
            }
        }
        try run { _ in initiator() != nil }
        return try #require(initiator())
    }

    /// Returns whether every node knows that all destroyed keys are unrecoverable.
    func isFinal() throws -> Bool {
        try members.allSatisfy { try $0.loop?.pendingNodes().isEmpty ?? false }
    }

    /// Returns the copies of a key that can be decrypted with the combined contents of all nodes'
    /// disks.
    func copies(of id: UInt64) throws -> [SecretKey] {
        let rings = members.flatMap { [$0.ring.state.current, $0.ring.state.previous] }
        return try openCopies(
            of: id,
            in: cluster.memories.values.flatMap { [$0.log, $0.state] },
            with: rings.compactMap { $0 }
        )
    }
}

/// Returns the copies of key `id` that any wrap key in `rings` can decrypt, searching every offset
/// of every row in `stores`.
func openCopies(
    of id: UInt64,
    in stores: [MemoryKeyValueStore],
    with rings: [ClusterKeyRing]
) throws -> [SecretKey] {
    var wrappers: [WrapEpoch: SecretKey] = [:]
    for held in rings.flatMap(\.epochs) { wrappers[held.epoch] = held.secret }
    var found: [SecretKey] = []
    func scan(_ bytes: [UInt8]) {
        // A wrapped key has a 38-byte header, a 32-byte key and a 16-byte tag.
        guard bytes.count >= 86 else { return }
        for start in 0...bytes.count - 86 where bytes[start] == 2 {
            let candidate = bytes[start..<start + 86]
            guard let header = try? WrappedHeader(of: candidate), header.id == KeyID(id),
                let wrapper = wrappers[header.wrapEpoch],
                let secret = try? KeyWrap.unwrap(candidate, as: header, with: wrapper)
            else { continue }
            found.append(secret)
        }
    }
    for store in stores {
        for family in LogFamilies.all + [.state] {
            // Each store has only some of the column families.
            for row in (try? store.rows(in: family)) ?? [] { scan(row.value) }
        }
    }
    return found
}
