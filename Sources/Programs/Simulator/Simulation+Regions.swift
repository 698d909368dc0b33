import Homeserver
import MultiRaft
import Primitives
import Projections
import Raft

/// The setup and the faults of a cluster with regions.
extension Simulation {
    /// Adds the remaining nodes, labels all nodes and sets the policy, as an operator would.
    func setUp(_ scenario: RegionScenario) {
        for number in 0..<options.nodes {
            let (region, zone) = scenario.labels(of: number)
            enqueue(.label(region: region, zone: zone), of: number)
        }
        for number in options.nodes..<scenario.layout.sizes.reduce(0, +) {
            addToRegion(number, startingAt: Span.seconds(2))
        }
        enqueue(.placement(scenario.policy))
        events.add(.sampleConnectivity, at: now)
    }

    /// Adds a new machine with its labels.
    func addToRegion(_ number: Int, startingAt start: UInt64) {
        guard let (region, zone) = options.regions?.labels(of: number) else { return }
        let name = "n\(nodes[number].id)"
        enqueue(
            .join(NodeDescription(name: name, address: "", region: region, zone: zone)),
            of: number
        )
        install(number, startingAt: start)
    }

    /// Moves a client that does not roam back to its own node, so that every region has clients.
    func returnToOwnNode(_ client: Int) {
        let own = options.recovery == nil ? client % nodes.count : present[client % present.count]
        guard options.regions != nil, !options.clients.roams, nodes[own].process?.readPath != nil
        else { return }
        population.clients[client].node = own
    }

    /// Returns the partitions in which a client may create a room through a node.
    func roomPartitions(at number: Int) -> [PartitionID] {
        guard options.regions != nil else { return map.all }
        // Rooms wait for the policy, because they would otherwise all be in shared partitions.
        guard let topology = nodes[number].process?.node.topology, topology.effectivePolicy != nil
        else {
            return []
        }
        return topology.roomPartitions(in: topology.region(of: nodes[number].id))
    }

    /// Returns the nodes in the same region as a node, or only that node if there are no regions.
    func machines(inRegionOf number: Int) -> [Int] {
        options.regions.map { $0.nodes(in: $0.regions[number]) } ?? [number]
    }

    /// Destroys the region of a node. The fault is postponed until the `region` goal is met and
    /// every node has stored the current voters.
    ///
    /// - Returns: False if the fault was postponed.
    func destroyRegion(of number: Int, _ fault: Fault) throws -> Bool {
        try checkRegionGoal()
        let areVotersKnown = histories.indices.allSatisfy { slot in
            nodes.allSatisfy { $0.disk.durable[slot].committed >= histories[slot].membersSince }
        }
        guard isRegionGoalMet, areVotersKnown else {
            let later = now + Span.milliseconds(500)
            if later < faultPhaseEnd { events.add(.faultBegins(fault.number), at: later) }
            return false
        }
        for lost in machines(inRegionOf: number) {
            nodes[lost].state = .decommissioned
            if nodes[lost].isUp { try crash(lost) }
        }
        placement.lostRegion = options.regions?.regions[number]
        report.lostRegions += 1
        return true
    }

    /// Whether every remaining node has exactly one replica among the members of every partition.
    var areRegionalMembersSettled: Bool {
        histories.enumerated().allSatisfy { slot, history in
            let remaining = history.members.members.filter { nodes[$0.machine].state.isPresent }
            return remaining.sorted()
                == present.map { nodes[$0].disk.durable[slot].replica }.sorted()
        }
    }
}
