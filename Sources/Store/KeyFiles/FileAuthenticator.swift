package import Encryption

/// The MAC for the small files of one node's data directory.
package struct FileAuthenticator: Sendable {
    static let tagBytes = Digest.count

    private let key: SecretKey
    /// Whether files without a MAC are refused.
    let isRequired: Bool

    package init(_ ring: KeyRing) {
        key = Cipher.derive(from: ring.current(.mac).secret, for: .nodeFile)
        isRequired = ring.authenticatedFiles != .nothing
    }

    /// Returns `bytes` followed by a MAC that also covers the name of their file.
    func tagged(_ bytes: [UInt8], as name: String) -> [UInt8] {
        bytes + Cipher.hmacSHA256(key: key, Array(name.utf8) + [0] + bytes)
    }

    /// Returns the bytes before the MAC, or nil if the MAC is wrong.
    func verified(_ stored: [UInt8], as name: String) -> [UInt8]? {
        let bytes = Array(stored.dropLast(Self.tagBytes))
        return Cipher.constantTimeEquals(tagged(bytes, as: name), stored) ? bytes : nil
    }
}
