package import Partitions
package import Primitives

/// The process around a `Node`, which connects the node to its peers and to its readers.
///
/// The server implements it in `ServiceNodeDelegate`. No method may block.
package protocol NodeDelegate: Sendable {
    /// Sends messages to other nodes, from any thread. A lost message only causes a delay.
    func send(_ messages: [(to: NodeID, message: PeerMessage)])
    /// Receives changes once they are readable, in a scheduler iteration.
    func publish(_ batches: [AppliedChanges])
    /// Receives a typing notification from another node, in a scheduler iteration.
    func receive(_ typing: PeerTyping)
    /// Runs `body`, which calls the completion handlers of one iteration, so that the transport can
    /// send their responses together.
    func batchResponses(_ body: () -> Void)
}

extension NodeDelegate {
    package func batchResponses(_ body: () -> Void) { body() }
}
