package import Primitives
import Synchronization

/// The handlers that services have registered for their peer messages.
package final class PeerHandlers: Sendable {
    private struct Handler: Sendable {
        let run: @Sendable (any PeerPayload, NodeID) -> Void
    }

    /// The types of the messages that can have a handler.
    package let types: [any PeerPayload.Type]
    private let handlers = Mutex<[UInt8: Handler]>([:])

    package init(_ types: [any PeerPayload.Type]) { self.types = types }

    /// Registers the only handler for messages of one type.
    package func handle<Payload: PeerPayload>(
        _ type: Payload.Type,
        _ body: @escaping @Sendable (Payload, _ from: NodeID) -> Void
    ) {
        precondition(types.contains { $0 == type }, "\(type) is missing from PeerCatalogue")
        let handler = Handler { payload, sender in
            if let payload = payload as? Payload { body(payload, sender) }
        }
        let previous = handlers.withLock { $0.updateValue(handler, forKey: Payload.kind) }
        precondition(previous == nil, "peer message kind \(Payload.kind) already has a handler")
    }

    /// Passes a message to its handler. Without a handler, the message is treated as lost.
    package func dispatch(_ payload: any PeerPayload, from sender: NodeID) {
        let kind = type(of: payload).kind
        handlers.withLock { $0[kind] }?.run(payload, sender)
    }
}
