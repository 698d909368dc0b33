package import AdminProtocol
import Primitives

/// How far a destruction is. *Destroyed* is gone from rows and memory, so this server answers with
/// nothing it sealed; *unrecoverable* is gone from whatever bytes survive, under every key that is
/// left on any node.
package struct Erasure: Sendable {
    /// Nodes that may still open what was destroyed.
    let waitsFor: [NodeID]

    package var isFinal: Bool { waitsFor.isEmpty }

    /// What an answer says of it.
    package var members: [AdminValue.Member] {
        let state = AdminValue.Member("erasure", isFinal ? "unrecoverable" : "destroyed")
        return isFinal ? [state] : [state, AdminValue.Member("pending_nodes", nodes)]
    }

    /// By number; empty once nobody is waited for.
    package var nodes: AdminValue { .array(waitsFor.map { .integer(Int64($0.raw)) }) }
}
