import MatrixModel
package import Primitives
import Projections

/// A command that removes the nodes of a lost region and starts the recovery of its partitions. The
/// surviving nodes take all further steps. Repeating the command has no effect.
///
/// The sender must check that the control, key and audit partitions keep their quorums.
package struct StartRegionRecovery: CommandPayload {
    package var region: String

    package init(region: String) { self.region = region }

    package static var kind: UInt8 { 84 }

    package func encode(into writer: inout ByteWriter) { writer.string(region) }

    package init(from reader: inout ByteReader) throws(DecodeError) { region = try reader.string() }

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

/// A command with which a surviving node reports its progress in a region's recovery. An outdated
/// or repeated report has no effect.
package struct ReportRegionRecovery: CommandPayload {
    /// The state that the node has stored durably.
    package enum Progress: Hashable, Sendable {
        /// The node rejects the removed nodes, and has these replicas.
        case fenced([SurvivingGroup])
        /// The node has applied all restarts, and each restarted group has three voters.
        case restarted
        /// The node has lost a replica whose vote a restart needs.
        case replicaLost
    }

    package var number: UInt64
    package var node: NodeID
    package var progress: Progress

    package init(number: UInt64, node: NodeID, _ progress: Progress) {
        self.number = number
        self.node = node
        self.progress = progress
    }

    package static var kind: UInt8 { 98 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(number)
        writer.u32(node.raw)
        switch progress {
        case .fenced(let groups):
            writer.u8(1)
            writer.varint(groups.count)
            for group in groups { group.encode(into: &writer) }
        case .restarted: writer.u8(2)
        case .replicaLost: writer.u8(3)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.varint()
        node = NodeID(try reader.u32())
        switch try reader.u8() {
        case 1:
            progress = .fenced(try reader.list(limit: Int(UInt16.max), SurvivingGroup.init(from:)))
        case 2: progress = .restarted
        case 3: progress = .replicaLost
        case let tag: throw .unknownKind(UInt64(tag))
        }
    }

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

/// A command that ends a recovery after its reconciliation. It has no effect in any other phase.
package struct CompleteRegionRecovery: CommandPayload {
    package var number: UInt64

    package init(number: UInt64) { self.number = number }

    package static var kind: UInt8 { 105 }

    package func encode(into writer: inout ByteWriter) { writer.varint(number) }

    package init(from reader: inout ByteReader) throws(DecodeError) { number = try reader.varint() }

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
