import Crypto
import Primitives

/// This server's Ed25519 signing key and its key ID.
package struct SigningKey: Sendable {
    /// `ed25519:version`.
    package let keyID: String
    private let key: Curve25519.Signing.PrivateKey

    /// Creates a key, or returns nil if the seed's length or the version is invalid.
    ///
    /// - Parameter version: The part after `ed25519:`, made of letters, digits and underscores.
    /// - Parameter seed: 32 bytes from a secure random source.
    package init?(version: String, seed: [UInt8]) {
        guard seed.count == 32, !version.isEmpty, version.utf8.allSatisfy(Self.isVersionByte),
            let key = try? Curve25519.Signing.PrivateKey(rawRepresentation: seed)
        else { return nil }
        keyID = "ed25519:" + version
        self.key = key
    }

    /// 32 bytes.
    package var publicKey: [UInt8] { Array(key.publicKey.rawRepresentation) }

    /// Returns a 64-byte signature. Signatures are deterministic (RFC 8032), except on Apple
    /// platforms.
    package func sign(_ message: [UInt8]) throws(EventError) -> [UInt8] {
        do {
            return Array(try key.signature(for: message))
        } catch {
            throw .signingFailed
        }
    }

    private static func isVersionByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"):
            true
        default: false
        }
    }
}

extension SigningKey: CustomStringConvertible, CustomReflectable {
    /// The key ID only, so that the key cannot reach a log.
    package var description: String { keyID }
    package var customMirror: Mirror { Mirror(self, children: ["keyID": keyID]) }
}

/// An Ed25519 public key.
package struct VerifyKey: Sendable {
    private let key: Curve25519.Signing.PublicKey

    /// Returns nil unless `bytes` is a 32-byte key.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count == 32,
            let key = try? Curve25519.Signing.PublicKey(rawRepresentation: bytes)
        else { return nil }
        self.key = key
    }

    package func isValid(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        signature.count == 64 && key.isValidSignature(signature, for: message)
    }
}

/// Returns the 32-byte SHA-256 digest.
package func sha256(_ bytes: [UInt8]) -> [UInt8] {
    var hash = SHA256()
    bytes.withUnsafeBytes { hash.update(bufferPointer: $0) }
    return Array(hash.finalize())
}

/// Signing of JSON objects (appendices, "Signing JSON").
package enum JSONSigning {
    /// The bytes a signature covers: canonical, without `signatures` and `unsigned`.
    package static func signedBytes(of object: JSONView) throws(JSONError) -> [UInt8] {
        try object.canonical(omitting: ["signatures", "unsigned"])
    }

    /// Returns whether the object has a signature from `name` and `keyID` that `key` verifies.
    package static func isSigned(
        _ object: JSONView,
        by name: String,
        keyID: String,
        key: VerifyKey
    ) -> Bool {
        guard let text = object["signatures"]?[name]?[keyID]?.stringBytes,
            let signature = Base64.decode(text),
            let message = try? signedBytes(of: object)
        else { return false }
        return key.isValid(signature, of: message)
    }
}
