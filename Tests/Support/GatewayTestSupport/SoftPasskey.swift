import Encryption
package import MatrixModel
import Primitives
import Testing

/// A security key without a case, and the browser in front of it. Both can be told to do wrong, and sign that.
package struct SoftPasskey: Sendable {
    package var origin = "http://localhost:8008"
    package var host = "localhost"
    /// Somebody touched it, and typed its PIN.
    package var flags: UInt8 = 0b101
    package var id: [UInt8]
    /// Rises with each answer; nil for one that does not count.
    package var signCount: UInt32? = 0
    package var type: String?
    /// More members of the client data.
    package var more = ""
    /// Behind what the data should end with.
    package var trailing: [UInt8] = []
    /// Takes the place of its own key.
    package var publicKey: [UInt8]?
    private let key: SigningKey

    package init(_ seed: UInt8 = 1) throws {
        id = [UInt8](repeating: seed, count: 16)
        key = try #require(
            SigningKey(version: "1", seed: [UInt8](repeating: seed, count: 32))
        )
    }

    /// An Ed25519 key as COSE has it.
    private var cose: [UInt8] {
        [0xA4, 0x01, 0x01, 0x03, 0x27, 0x20, 0x06, 0x21, 0x58, 0x20] + key.publicKey
    }

    private func clientData(_ wish: JSONValue, _ usual: String) -> [UInt8] {
        let question = wish["challenge"]?.string ?? ""
        return Array(
            #"{"type":"\#(type ?? usual)","challenge":"\#(question)","origin":"\#(origin)"\#(more)}"#
                .utf8
        )
    }

    private func data(_ flags: UInt8, _ passkey: [UInt8] = []) -> [UInt8] {
        let count = signCount ?? 0
        return Cipher.sha256(Array(host.utf8)) + [self.flags | flags]
            + (0..<4).reversed().map { UInt8(truncatingIfNeeded: count >> (8 * $0)) }
            + passkey + trailing
    }

    /// What the page's script sends for `navigator.credentials.create`.
    package func made(for wish: JSONValue) -> String {
        let made =
            [UInt8](repeating: 0, count: 16)
            + [UInt8(id.count >> 8), UInt8(truncatingIfNeeded: id.count)] + id + (publicKey ?? cose)
        return text(clientData(wish, "webauthn.create"), data(1 << 6, made))
    }

    /// And for `navigator.credentials.get`.
    package mutating func answer(to wish: JSONValue) throws -> String {
        signCount = signCount.map { $0 + 1 }
        let (client, data) = (clientData(wish, "webauthn.get"), data(0))
        return text(id, client, data, try key.sign(data + Cipher.sha256(client)))
    }

    private func text(_ parts: [UInt8]...) -> String {
        parts.map { Base64.encode($0, urlSafe: true) }.joined(separator: ".")
    }
}
