package import Primitives
import Projections

extension AgentsStopSet {
    package var restoreRule: RestoreRule { .keepAgentsStopped(self) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.agentsStopped
        if isStopped { rows.put(key, .empty) } else { rows.delete(key) }
        if isStopped { rows.put(rows.keys.lastAgentStop, BareRow(String(position.index.raw))) }
        rows.notify(.integrations)
    }
}

extension SetAgentsStopped {
    package var scopes: [ByteString] { ["integrations"] }
    /// A full disk must not prevent a stop.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.agentsStopSet(AgentsStopSet(isStopped: isStopped))], .done)
    }
}
