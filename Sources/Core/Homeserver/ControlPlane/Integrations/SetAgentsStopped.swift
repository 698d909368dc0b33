package import Primitives
import Projections

/// A fact that stops or resumes all AI agents. It does not change which integrations are paused.
package struct AgentsStopSet: FactPayload {
    package static var kind: UInt8 { 161 }
    package var restoreRule: RestoreRule { .keepAgentsStopped(self) }
    package var isStopped: Bool

    package init(isStopped: Bool) { self.isStopped = isStopped }

    package func encode(into writer: inout ByteWriter) { writer.bool(isStopped) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isStopped = try reader.bool()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.agentsStopped
        if isStopped { rows.put(key, .empty) } else { rows.delete(key) }
        if isStopped { rows.put(rows.keys.lastAgentStop, BareRow(String(position.index.raw))) }
        rows.notify(.integrations)
    }
}

/// A command that stops or resumes all AI agents, including those that are added later.
package struct SetAgentsStopped: CommandPayload {
    package var isStopped: Bool

    package init(_ isStopped: Bool) { self.isStopped = isStopped }

    package static var kind: UInt8 { 161 }

    package func encode(into writer: inout ByteWriter) { writer.bool(isStopped) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isStopped = try reader.bool()
    }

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
