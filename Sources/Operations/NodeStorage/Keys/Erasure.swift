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

    /// The value of `erasure` in a command's result.
    package var state: String { isFinal ? "unrecoverable" : "destroyed" }

    /// The value of `pending_nodes` in a command's result, or nil if the erasure is final.
    package var pendingNodes: [Int64]? { isFinal ? nil : nodes }

    /// The IDs of the pending nodes. The list is empty once the erasure is final.
    package var nodes: [Int64] { waitsFor.map { Int64($0.raw) } }
}
