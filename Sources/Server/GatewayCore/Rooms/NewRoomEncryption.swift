package import MatrixModel
package import MatrixRules
import Primitives

/// The policy that forces end-to-end encryption in new rooms, regardless of the client's request.
/// It is advertised so that clients do not offer unencrypted rooms.
package enum NewRoomEncryption: String, Sendable, CaseIterable {
    case off, dm, `private`, all

    package func includes(_ preset: RoomPreset) -> Bool {
        switch preset {
        // Clients use this preset for direct messages.
        case .trustedPrivateChat: self != .off
        case .privateChat: self == .private || self == .all
        case .publicChat: self == .all
        }
    }

    /// The `io.element.e2ee_forced.…` flags of `/versions`, which Element Web reads.
    package var flags: [JSONValue.Member] {
        let presets: [(name: String, preset: RoomPreset)] = [
            ("public", .publicChat), ("private", .privateChat),
            ("trusted_private", .trustedPrivateChat),
        ]
        return presets.map {
            JSONValue.Member("io.element.e2ee_forced." + $0.name, .bool(includes($0.preset)))
        }
    }
}

extension NewRoomRequest {
    /// Enables encryption if `policy` requires it and the client did not enable it. Rooms with a
    /// type, such as spaces, are not chat rooms and are left unchanged.
    package mutating func encrypt(by policy: NewRoomEncryption) {
        let type: ByteString = "m.room.encryption"
        guard policy.includes(preset) || isDirect && policy != .off,
            !creationContent.contains(where: { $0.key == "type" }),
            !initialState.contains(where: { $0.type == type && $0.stateKey.isEmpty })
        else { return }
        let content = #"{"algorithm":"m.megolm.v1.aes-sha2"}"#
        initialState.append(
            InitialState(type: type, stateKey: "", content: Array(content.utf8))
        )
    }
}
