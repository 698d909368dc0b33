import MatrixModel
package import Primitives
import Projections

extension ChangeNode {
    package var scopes: [ByteString] { ["nodes"] }
    package var isAllowedOnLowDisk: Bool { true }
    /// A full disk must not prevent the move to larger nodes.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard decider.partition == .control, node != NodeID(0) else {
            return .rejected(.notFound("Node not found"))
        }
        let known = try decider.rows.node(node)
        let isRemoved = known?.state.isRemoved == true
        guard isRemoved || change != .keyRingsDestroyed else {
            return .rejected(.forbidden("Node \(node) has not been removed from the cluster"))
        }
        // A removed node cannot return, because messages in flight may still contain the IDs of its
        // replicas.
        guard !isRemoved || change == .keyRingsDestroyed else {
            return .rejected(
                .forbidden(
                    "Node \(node) has been removed from the cluster. Join the machine again as a new node."
                )
            )
        }
        var fact = NodeChanged(
            node: node,
            state: .member,
            description: known?.description ?? .unknown
        )
        switch change {
        case .join(let description):
            // Nodes store these values separated by spaces.
            let text = description.name + description.address
            guard text.utf8.allSatisfy({ 0x21...0x7E ~= $0 }) else {
                return .rejected(
                    .invalidParam("The name and address of a node must not contain spaces")
                )
            }
            fact.description = description
            // A new address must not cancel a drain that began after its sender read the row.
            if let known, known.description.name == description.name,
                known.description.address != description.address
            {
                fact.state = known.state
            }
            // Callers that publish an address do not know the labels, or have read older ones.
            if let known, !known.description.region.isEmpty {
                fact.description.region = known.description.region
                fact.description.zone = known.description.zone
            }
        case .label(let region, let zone):
            fact.state = known?.state ?? .member
            fact.description.region = region
            fact.description.zone = zone
        case .drain: fact.state = .draining
        case .remove: fact.state = .removed
        case .keyRingsDestroyed: fact.state = .erased
        }
        let region = fact.description.region
        guard
            [region, fact.description.zone].allSatisfy({ $0.isEmpty || LocationLabel.isValid($0) })
        else {
            return .rejected(
                .invalidParam("The name of a region or zone must consist of \(LocationLabel.rule)")
            )
        }
        var facts: [Fact] = [.nodeChanged(fact)]
        var placement = try decider.rows.placement()
        if !region.isEmpty, !placement.regions.contains(region),
            placement.regions.count < PlacementRow.regionsMax
        {
            placement.regions.append(region)
            facts.append(.placementSet(PlacementSet(placement)))
        }
        if change == .remove {
            facts += try decider.rows.joinTokenRevocations()
            if let recovery = try decider.rows.regionRecovery(), recovery.phase < .reconciling {
                facts.append(try decider.rows.nextAttempt(after: recovery, removing: [node]))
            }
        }
        return .append(facts, .done)
    }
}

extension StateReader {
    /// Returns the facts that revoke all join tokens, which an attacker who controlled a removed
    /// node may know.
    func joinTokenRevocations() throws -> [Fact] {
        try joinTokens().map { .joinTokenSet(JoinTokenSet(name: $0.name, token: nil)) }
    }
}
