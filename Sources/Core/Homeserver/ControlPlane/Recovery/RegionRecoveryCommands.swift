import MatrixModel
package import Primitives
import Projections

extension StartRegionRecovery {
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let topology = try decider.rows.topology(decider.map)
        if let problem = problem(in: topology) { return .rejected(.invalidParam(problem)) }
        let lost = topology.members(in: region).map(\.id)
        var row = try decider.rows.regionRecovery() ?? RegionRecoveryRow(number: 0, region: "")
        guard !lost.isEmpty || row.region != region else { return .append([], .done) }
        (row.region, row.startedAt) = (region, context.now)
        row.fenced = (row.fenced + lost).sorted()
        var facts: [Fact] = try decider.rows.nodes().filter { lost.contains($0.id) }.map {
            .nodeChanged(NodeChanged(node: $0.id, state: .removed, description: $0.row.description))
        }
        facts += try decider.rows.joinTokenRevocations()
        facts += try decider.rows.placementFacts(afterLossOf: region, decider.map)
        return .append(facts + [try decider.rows.nextAttempt(after: row, removing: lost)], .done)
    }

    private func problem(in topology: Topology) -> String? {
        guard let policy = topology.effectivePolicy, topology.regions.contains(region) else {
            return
                "The cluster has no placement policy or no such region. `warbler cluster status` "
                + "lists the regions."
        }
        let hasControl = policy.goal == .zone && region == policy.homeRegion
        guard hasControl || topology.members.allSatisfy({ $0.region == region }) else { return nil }
        return "The cluster has no quorum without the region \(region). Stop all nodes, and run "
            + "`warbler cluster recover` without --region."
    }
}

extension ReportRegionRecovery {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard var row = try decider.rows.regionRecovery(), row.number == number,
            row.awaited.contains(node) || progress == .replicaLost
        else { return .repeated(.done, after: .zero) }
        row.awaited.removeAll { $0 == node }
        switch (row.phase, progress) {
        case (.fencing, .fenced(let reported)):
            let merged = Dictionary((row.groups + reported).map { ($0.partition, $0) }) {
                var group = $0
                group.merge($1)
                return group
            }
            row.groups = merged.values.sorted { $0.partition < $1.partition }
            guard row.awaited.isEmpty else { break }
            // A restart of the other partitions could fork the key rings or the audit chain.
            let lost = Set(row.groups.filter(\.lacksQuorum).map(\.partition))
                .subtracting([.control, .keys, .audit])
            row.partitions = lost.union(row.partitions).sorted()
            (row.phase, row.awaited) = (.restarting, row.survivors)
        case (.restarting, .restarted): if row.awaited.isEmpty { row.phase = .reconciling }
        case (.restarting, .replicaLost):
            return .append([try decider.rows.nextAttempt(after: row, removing: [])], .done)
        default: return .repeated(.done, after: .zero)
        }
        return .append([.regionRecoverySet(RegionRecoverySet(row))], .done)
    }
}

extension CompleteRegionRecovery {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard var row = try decider.rows.regionRecovery(), row.number == number,
            row.phase == .reconciling
        else { return .repeated(.done, after: .zero) }
        (row.phase, row.groups) = (.complete, [])
        return .append([.regionRecoverySet(RegionRecoverySet(row))], .done)
    }
}

extension StateReader {
    /// Returns the fact that begins the fencing phase with the next number. The partitions of an
    /// unfinished attempt are restarted again, because their state is unknown.
    ///
    /// - Parameter leaving: The nodes that the same entry removes.
    func nextAttempt(after last: RegionRecoveryRow, removing leaving: [NodeID]) throws -> Fact {
        let nodes = try nodes()
        var row = last
        (row.number, row.phase) = (last.number + 1, .fencing)
        row.rejected = (nodes.filter { $0.row.state.isRemoved }.map { $0.id } + leaving).sorted()
        // The node that bootstrapped the cluster has no row until it is first changed.
        row.survivors = Set(nodes.map { $0.id } + [NodeID(1)]).subtracting(row.rejected).sorted()
        row.awaited = row.survivors
        if last.phase == .complete { row.partitions = [] }
        row.groups = row.partitions.map { partition in
            // The commit index of an unfinished fencing phase lacks some reports.
            let commits = last.group(partition)?.commits.dropLast(last.phase == .fencing ? 1 : 0)
            return SurvivingGroup(partition, commits: Array(commits ?? []) + [.zero])
        }
        return .regionRecoverySet(RegionRecoverySet(row))
    }
}
