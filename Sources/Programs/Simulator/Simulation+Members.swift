import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Raft

/// The simulated cluster operator, who changes the nodes, the placement policy and the feature
/// level one command at a time and retries unanswered commands on another node.
struct Operator {
    enum Request {
        case node(Int, ChangeNode.Change)
        case placement(PlacementPolicy)
        case featureLevel(SetFeatureLevel)

        fileprivate var action: Command.Action {
            switch self {
            case .node(let number, let change):
                .changeNode(ChangeNode(NodeID(UInt32(number) + 1), change))
            case .placement(let policy): .setPlacementPolicy(SetPlacementPolicy(policy))
            case .featureLevel(let command): .setFeatureLevel(command)
            }
        }
    }

    struct Removal {
        /// The state to which the machine returns if the removal is refused.
        let previous: SimulatedNode.MachineState
        /// The time until which the operator asks for a single voter, if only two nodes exist.
        let singleVoterUntil: UInt64
    }

    /// The client number under which the operator's outcomes are reported. No user has this number.
    static var client: Int { -1 }

    var requests: [Request] = []
    /// The removals that are requested, by machine.
    var removals: [Int: Removal] = [:]
    /// Whether the operator has ever asked for a single voter.
    var hasRequestedSingleVoter = false
    /// The node that receives the commands.
    var node = 0
    private(set) var attempt: UInt64 = 0
    /// The number of completed requests.
    private var done: UInt64 = 0

    mutating func startAttempt() -> UInt64 {
        attempt += 1
        return attempt
    }

    mutating func finish() -> Request {
        done += 1
        return requests.removeFirst()
    }

    var command: Command? {
        requests.first.map { request in
            Command(
                id: CommandID(high: done &* 0x9E37_79B9_7F4A_7C15, low: .max - done),
                resultLifetime: Command.generatedIDLifetime,
                action: request.action
            )
        }
    }
}

/// Membership changes.
extension Simulation {
    /// The machines that exist, whether or not they are running.
    var present: [Int] { nodes.indices.filter { nodes[$0].state.isPresent } }

    /// Returns the next existing machine after `node`, for a client that fails over.
    func next(after node: Int) -> Int {
        let present = present
        return present.first { $0 > node } ?? present[0]
    }

    func enqueue(_ change: ChangeNode.Change, of node: Int) { enqueue(.node(node, change)) }

    func enqueue(_ request: Operator.Request) {
        clusterOperator.requests.append(request)
        if clusterOperator.requests.count == 1 {
            events.add(.clusterOperator(attempt: clusterOperator.startAttempt()), at: now)
        }
    }

    // MARK: Faults

    func join(_ fault: Fault) {
        guard let number = fault.machine else { return }
        let node = nodes[number]
        note("\(fault) on node \(node.id)")
        enqueue(.join(NodeDescription(name: "n\(node.id)", address: "")), of: number)
        chooseRelease(for: node)
        // Some machines start before the cluster knows about them.
        install(number, startingAt: now + fault.lasts)
    }

    /// Adds a machine with empty disks.
    func install(_ number: Int, startingAt start: UInt64) {
        nodes[number].state = .member
        events.add(.start(node: number), at: start)
        events.add(.flush(node: number), at: now + machineRandom.within(options.flushGap))
        events.add(.read(node: number), at: now + Span.seconds(2))
    }

    /// Starts to drain a node. Returns nil if no other node could vote.
    func drain(_ number: Int, _ fault: Fault) -> FaultEffect? {
        guard hasOthers(than: number), nodes[number].state == .member else { return nil }
        nodes[number].state = .draining
        enqueue(.drain, of: number)
        return .draining(node: number)
    }

    func endDraining(_ number: Int, _ fault: Fault) {
        // Some nodes stay drained.
        guard nodes[number].state == .draining, fault.choice & 1 == 0 else { return }
        nodes[number].state = .member
        enqueue(.join(NodeDescription(name: "n\(nodes[number].id)", address: "")), of: number)
    }

    func remove(_ number: Int, _ fault: Fault) {
        guard hasOthers(than: number), [.member, .draining].contains(nodes[number].state) else {
            return
        }
        clusterOperator.removals[number] = Operator.Removal(
            previous: nodes[number].state,
            singleVoterUntil: fault.choice & 3 == 0 ? now + Span.seconds(10) : 0
        )
        nodes[number].state = .leaving
        enqueue(.remove, of: number)
    }

    private func hasOthers(than number: Int) -> Bool {
        nodes.indices.contains { $0 != number && nodes[$0].state == .member }
    }

    // MARK: Commands

    /// Makes the next attempt at the operator's current request.
    func administer(_ attempt: UInt64) {
        guard attempt == clusterOperator.attempt, let command = clusterOperator.command else {
            return
        }
        clusterOperator.node = next(after: clusterOperator.node)
        events.add(
            .clusterOperator(attempt: clusterOperator.startAttempt()),
            at: now + Span.seconds(3)
        )
        guard let process = nodes[clusterOperator.node].process else {
            // With regions or upgrades, the requests must not use up the fault phase.
            guard options.regions != nil || options.upgrades != nil else { return }
            let retry = now + Span.milliseconds(100)
            return events.add(.clusterOperator(attempt: clusterOperator.startAttempt()), at: retry)
        }
        if let survivor = intendedOnlyVoter {
            clusterOperator.hasRequestedSingleVoter = true
            nodes[survivor].process?.node.becomeOnlyVoter()
            wake(survivor)
        }
        process.submit(
            command,
            to: .control,
            for: Operator.client,
            attempt: clusterOperator.attempt
        )
        wake(clusterOperator.node)
    }

    /// The machine that the current request makes the only voter, as `--single-node` does.
    private var intendedOnlyVoter: Int? {
        guard case .node(let number, .remove)? = clusterOperator.requests.first, present.count == 2,
            let removal = clusterOperator.removals[number], now < removal.singleVoterUntil
        else { return nil }
        return present.first { $0 != number }
    }

    func receiveOperatorOutcome(_ outcome: NodeOutput.Outcome) throws {
        guard outcome.attempt == clusterOperator.attempt, !clusterOperator.requests.isEmpty else {
            return
        }
        switch outcome.outcome {
        case .completed:
            switch clusterOperator.finish() {
            case .node(let number, let change):
                note("node \(nodes[number].id): \(change) was committed")
            case .placement: note("the placement policy was committed")
            case .featureLevel: break
            }
            events.add(.clusterOperator(attempt: clusterOperator.startAttempt()), at: now)
        // The operator frees space and retries.
        case .rejected(let error) where isForSpace(error):
            events.add(
                .clusterOperator(attempt: clusterOperator.startAttempt()),
                at: now + Span.seconds(1)
            )
        case .rejected where intendedOnlyVoter != nil:
            events.add(
                .clusterOperator(attempt: clusterOperator.startAttempt()),
                at: now + Span.milliseconds(250)
            )
        case .rejected(let error):
            switch clusterOperator.finish() {
            // A finalization is rejected if a member has not confirmed the level.
            case .featureLevel:
                note("the finalization was rejected: \(error.message)")
                count(.interruptedFinalization)
            case .node(let number, .remove):
                note("node \(nodes[number].id) was not removed: \(error.message)")
                if nodes[number].state == .leaving, let removal = clusterOperator.removals[number] {
                    nodes[number].state = removal.previous
                }
            // A delayed copy of a refused removal can still take effect.
            case .node(let number, _) where nodes[number].state == .decommissioned: break
            case let request:
                throw Violation(
                    "permitted requests are not rejected",
                    "\(request) was rejected: \(error.message)"
                )
            }
            events.add(.clusterOperator(attempt: clusterOperator.startAttempt()), at: now)
        case .unavailable, .outcomeUnknown:
            events.add(
                .clusterOperator(attempt: clusterOperator.startAttempt()),
                at: now + Span.milliseconds(200)
            )
        }
    }

    /// Schedules the end of the nodes whose removal an entry commits.
    func observeRemovals(in entry: ApplyInput) {
        for case .nodeChanged(let change) in entry.facts where change.state.isRemoved {
            events.add(.decommission(node: Int(change.node.raw) - 1), at: now)
        }
    }

    /// Shuts down a removed node permanently. A real node is disconnected as soon as its peers
    /// apply the removal, even if it still votes or leads.
    func decommission(_ number: Int) throws {
        let node = nodes[number]
        guard node.state.isPresent, clusterOperator.removals[number] != nil else { return }
        node.state = .decommissioned
        markImpaired(.crash, of: number, for: 0)
        if node.isUp { try crash(number) }
        note("node \(node.id) was decommissioned")
    }

    /// Checks the voters of a partition after their change. Every commit needs a majority of them.
    func checkDurability(in slot: Int, after earlier: VoterConfiguration) throws(Violation) {
        guard earlier.voters.count > 1, histories[slot].members.voters.count == 1,
            !clusterOperator.hasRequestedSingleVoter
        else { return }
        throw Violation(
            "acknowledged writes stay on two disks unless one voter is requested",
            "\(slots.partitions[slot]) went from \(earlier) to \(histories[slot].members)"
        )
    }

    // MARK: In the end

    /// Whether the membership has converged: all partitions have the same
    /// voters, and all other nodes are learners. With regions, the voters may differ.
    var areMembersSettled: Bool {
        guard clusterOperator.requests.isEmpty, !nodes.contains(where: { $0.state == .leaving })
        else {
            return false
        }
        guard options.regions == nil else { return areRegionalMembersSettled }
        let all = present.map { nodes[$0].id }
        let free = present.filter { nodes[$0].state == .member }.map { nodes[$0].id }
        let voters = histories[0].members.voters.map(\.node).sorted()
        let isRight =
            voters.count == Placement.voterCount(of: free.count) && voters.allSatisfy(free.contains)
            // Keeping a draining voter is better than having fewer than three copies.
            || free.count < 3 && [3, 5].contains(voters.count)
            || all.count == 2 && voters == all
        return isRight
            && histories.allSatisfy { history in
                let members = history.members
                return !members.isJoint && members.voters.map(\.node).sorted() == voters
                    && members.members.map(\.node).sorted() == all
            }
    }

    var memberships: String {
        let states = present.map { "node \(nodes[$0].id) is \(nodes[$0].state)" }
        return (histories.map { "\($0.partition): \($0.members)" } + states)
            .joined(separator: ", ")
    }
}
