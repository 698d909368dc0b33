package import Encryption

/// The peer message kinds for key ring synchronisation and key destruction. This file also
/// identifies the messages that contain keys.
extension KeyRingSyncMessage: PeerPayload { package static var kind: UInt8 { 24 } }
extension KeyDestructionRequest: PeerPayload { package static var kind: UInt8 { 25 } }

extension PeerMessage {
    /// Whether the message contains keys. The transport must send it over an encrypted, mutually
    /// authenticated connection, wipe its bytes after sending, and never disclose them.
    package var isSecret: Bool {
        if case .keyRingSync(let message) = self { message.handover != nil } else { false }
    }
}
