import Encryption
package import MatrixModel
import Primitives
import Testing

/// A software WebAuthn authenticator combined with the browser's part of the protocol. Tests can
/// introduce faults in either, and the faulty data is still correctly signed.
package struct SoftPasskey: Sendable {
    package var origin = "http://localhost:8008"
    package var host = "localhost"
    /// The authenticator flags. The defaults are user presence and user verification.
    package var flags: UInt8 = 0b101
    package var id: [UInt8]
    /// The signature counter, which increases with each assertion, or nil for an authenticator
    /// without one.
    package var signCount: UInt32? = 0
    package var type: String?
    /// Additional JSON members for the client data.
    package var more = ""
    /// Extra bytes to append to the authenticator data.
    package var trailing: [UInt8] = []
    /// A COSE key to register instead of the authenticator's own.
    package var publicKey: [UInt8]?
    private let key: SigningKey

    package init(_ seed: UInt8 = 1) throws {
        id = [UInt8](repeating: seed, count: 16)
        key = try #require(
            SigningKey(version: "1", seed: [UInt8](repeating: seed, count: 32))
        )
    }

    /// The Ed25519 public key in COSE encoding.
    private var cose: [UInt8] {
        [0xA4, 0x01, 0x01, 0x03, 0x27, 0x20, 0x06, 0x21, 0x58, 0x20] + key.publicKey
    }

    private func clientData(_ options: JSONValue, _ defaultType: String) -> [UInt8] {
        let challenge = options["challenge"]?.string ?? ""
        return Array(
            #"{"type":"\#(type ?? defaultType)","challenge":"\#(challenge)","origin":"\#(origin)"\#(more)}"#
                .utf8
        )
    }

    private func data(_ flags: UInt8, _ passkey: [UInt8] = []) -> [UInt8] {
        let count = signCount ?? 0
        return Cipher.sha256(Array(host.utf8)) + [self.flags | flags]
            + (0..<4).reversed().map { UInt8(truncatingIfNeeded: count >> (8 * $0)) }
            + passkey + trailing
    }

    /// Returns the value that the page's script submits after `navigator.credentials.create`.
    package func made(for options: JSONValue) -> String {
        let made =
            [UInt8](repeating: 0, count: 16)
            + [UInt8(id.count >> 8), UInt8(truncatingIfNeeded: id.count)] + id + (publicKey ?? cose)
        return text(clientData(options, "webauthn.create"), data(1 << 6, made))
    }

    /// Returns the value that the page's script submits after `navigator.credentials.get`.
    package mutating func assertion(to options: JSONValue) throws -> String {
        signCount = signCount.map { $0 + 1 }
        let (client, data) = (clientData(options, "webauthn.get"), data(0))
        return text(id, client, data, try key.sign(data + Cipher.sha256(client)))
    }

    private func text(_ parts: [UInt8]...) -> String {
        parts.map { Base64.encode($0, urlSafe: true) }.joined(separator: ".")
    }
}
