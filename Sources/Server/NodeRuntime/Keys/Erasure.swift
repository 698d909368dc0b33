package import AdminProtocol
import Primitives

/// The progress of a key erasure.
///
/// A *destroyed* key has been removed from the state store and from memory, so the server returns
/// nothing that it encrypted. An *unrecoverable* key cannot be recovered from any surviving bytes
/// with any key that remains on any node.
package struct Erasure: Sendable {
    /// The nodes that may still be able to decrypt the destroyed keys.
    let waitsFor: [NodeID]

    package var isFinal: Bool { waitsFor.isEmpty }

    /// The fields that describe the erasure in a command's result.
    package var members: [AdminValue.Member] {
        let state = AdminValue.Member("erasure", isFinal ? "unrecoverable" : "destroyed")
        return isFinal ? [state] : [state, AdminValue.Member("pending_nodes", nodes)]
    }

    /// The IDs of the pending nodes. The list is empty once the erasure is final.
    package var nodes: AdminValue { .array(waitsFor.map { .integer(Int64($0.raw)) }) }
}
