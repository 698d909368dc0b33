package import MatrixModel
package import MatrixRules
import Primitives

/// Which new rooms are encrypted whatever the client asks for. Clients are told, so that they offer nothing else.
package enum NewRoomEncryption: String, Sendable, CaseIterable {
    case off, dm, `private`, all

    package func includes(_ preset: RoomPreset) -> Bool {
        switch preset {
        // Clients make direct messages by it.
        case .trustedPrivateChat: self != .off
        case .privateChat: self == .private || self == .all
        case .publicChat: self == .all
        }
    }

    /// `io.element.e2ee_forced.…` of `/versions`: what Element Web goes by.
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
    /// Encrypts the room where the server's settings say so and the client did not. What has a type is no place
    /// where people talk, as a space.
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
