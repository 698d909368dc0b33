import Encryption
import Homeserver
import MatrixModel
import Primitives

/// The credential that restarts, cancels or sends one delayed event.
///
/// - SeeAlso: `Specs/Formats/AccessToken.md`.
struct DelayID {
    /// The session that received a delay ID.
    struct Parent {
        static let secretCount = 16

        let deviceID: DeviceID
        /// A value that is derived from the session's token, which the server does not store.
        let secret: [UInt8]

        func hash(of user: UserID, sessionMAC: [UInt8]) -> CredentialHash {
            CredentialHash(.delayID, of: user, secret + sessionMAC)
        }
    }

    let event: DelayedEventID
    let parent: Parent?

    /// Returns the text that the client receives.
    func text(tokenKey: SecretKey) -> String {
        var writer = ByteWriter()
        writer.u8(parent == nil ? 1 : 2)
        event.encode(into: &writer)
        if let parent {
            writer.string(parent.deviceID)
            writer.raw(parent.secret)
        }
        let mac = Cipher.hmacSHA256(key: tokenKey.expanded(for: .delayID), writer.bytes)
        return Base64.encode(writer.bytes + mac.prefix(16), urlSafe: true)
    }

    /// Decodes a delay ID. Returns nil unless its MAC is correct.
    static func verified(_ text: String, tokenKey: SecretKey) -> DelayID? {
        guard text.utf8.count <= 1_024, let bytes = Base64.decode(text, urlSafe: true),
            let id = try? decode(bytes),
            Cipher.constantTimeEquals(Array(id.text(tokenKey: tokenKey).utf8), Array(text.utf8))
        else { return nil }
        return id
    }

    private static func decode(_ bytes: [UInt8]) throws -> DelayID {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        let event = try DelayedEventID(from: &reader)
        guard version == 2 else { return DelayID(event: event, parent: nil) }
        let deviceID: DeviceID = try reader.string()
        let secret = Array(try reader.raw(Parent.secretCount))
        return DelayID(event: event, parent: Parent(deviceID: deviceID, secret: secret))
    }
}

extension DelayedEvent {
    /// Whether the event's delay IDs must have a parent. A departure from a call outlives its
    /// session, and an event without a time of scheduling dates from the first release.
    var needsParent: Bool { scheduledAt != nil && !isCallDeparture }
}
