package import Configuration
import Homeserver
package import MatrixModel
package import MatrixRules
package import Primitives

/// The policy that forces end-to-end encryption in new rooms, regardless of the client's request.
/// It is advertised so that clients do not offer unencrypted rooms.
package enum NewRoomEncryption: String, Sendable, CaseIterable {
    case off, dm, `private`, all
    /// No room can become encrypted.
    case never

    package init(_ configuration: Configuration) {
        self = Self(rawValue: configuration.server.encryptNewRooms.rawValue) ?? .all
    }

    /// Whether the server encrypts any kind of room.
    package var isForced: Bool { self != .off && self != .never }

    /// The content of the `m.room.encryption` event that the server adds.
    package static let content = Array(#"{"algorithm":"m.megolm.v1.aes-sha2"}"#.utf8)

    /// Throws if the policy is in effect and `content`, of an `m.room.encryption` event, names an
    /// algorithm that clients do not implement.
    package func checkAlgorithm(in content: JSONView?) throws(MatrixError) {
        guard !isForced || content?["algorithm"]?.isString("m.megolm.v1.aes-sha2") == true else {
            throw .badJSON(
                "algorithm must be m.megolm.v1.aes-sha2 on this server (server.encrypt_new_rooms)"
            )
        }
    }

    /// Returns whether the policy forbids unencrypted events of this type in some rooms.
    package func mayForbid(_ type: ByteString) -> Bool {
        isForced && AccountLimits.isPlaintextMessage(type)
    }

    /// Returns whether the policy encrypts a room with this preset.
    package func includes(_ preset: RoomPreset) -> Bool {
        switch preset {
        // Clients use this preset for direct messages.
        case .trustedPrivateChat: isForced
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
