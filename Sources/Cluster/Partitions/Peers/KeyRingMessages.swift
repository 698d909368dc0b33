package import Encryption
package import Primitives

/// The peer message kinds for key ring synchronisation and key destruction. This file also
/// identifies the messages that contain keys.
extension KeyRingSyncMessage: PeerPayload {

    package var lane: PeerLane { .requests }
    /// A buffer that grows would leave a copy of the keys in freed memory.
    package var reservedBytes: Int { bytesMax }
    package func mayComeFrom(_ node: NodeID) -> Bool { from.node == node }
}

extension KeyDestructionRequest: PeerPayload {

    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from.node == node }
}

extension PeerMessage {
    /// Whether the message contains keys. The transport must send it over an encrypted, mutually
    /// authenticated connection, wipe its bytes after sending, and never disclose them.
    package var isSecret: Bool {
        if case .keyRingSync(let message) = self { message.handover != nil } else { false }
    }

    /// Whether the message concerns the destruction of key rings, which is the only kind that a
    /// removed node receives.
    package var isKeyDestructionMessage: Bool {
        if case .keyDestruction = self { true } else { false }
    }

    /// Whether the message confirms that the sender destroyed its key rings. A removed node may
    /// send only this, and never a request to destroy keys.
    package var isKeyDestructionConfirmation: Bool {
        if case .keyDestruction(let destruction) = self { destruction.isDone } else { false }
    }
}
