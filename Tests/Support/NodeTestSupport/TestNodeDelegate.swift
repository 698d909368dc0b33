import MultiRaft
package import Partitions
package import Primitives

/// A `NodeDelegate` that passes a node's messages and changes to a test, or drops them.
package struct TestNodeDelegate: NodeDelegate {
    private let onSend: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
    private let onPublish: @Sendable ([AppliedChanges]) -> Void

    package init(
        send: @escaping @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void = { _ in },
        publish: @escaping @Sendable ([AppliedChanges]) -> Void = { _ in }
    ) {
        onSend = send
        onPublish = publish
    }

    package func send(_ messages: [(to: NodeID, message: PeerMessage)]) { onSend(messages) }
    package func publish(_ batches: [AppliedChanges]) { onPublish(batches) }
    package func receive(_ typing: PeerTyping) {}
}
