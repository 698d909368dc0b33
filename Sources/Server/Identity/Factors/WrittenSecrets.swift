package import Encryption

/// Secrets that people write down or paste: too long to guess, so that a MAC is kept of them and no slow hash.
package struct WrittenSecrets: Sendable {
    package static let recoveryCodes = 10
    private static let appPasswordPrefix = "wap-"
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .recoveryCode) }

    /// 80 bits: 16 letters and digits, in groups.
    /// - Parameter random: 10 fresh random bytes.
    package static func recoveryCode(_ random: [UInt8]) -> String {
        precondition(random.count == 10, "a recovery code has 80 bits")
        return Base32.grouped(Base32.encode(random).lowercased(), by: "-")
    }

    /// 160 bits.
    /// - Parameter random: 20 fresh random bytes.
    package static func appPassword(_ random: [UInt8]) -> String {
        precondition(random.count == 20, "an app password has 160 bits")
        return appPasswordPrefix + Base32.grouped(Base32.encode(random).lowercased(), by: "-")
    }

    /// Whether a password may be one for an app. People choose none like this.
    package static func isAppPassword(_ text: String) -> Bool {
        text.hasPrefix(appPasswordPrefix) && text.utf8.count == appPasswordPrefix.utf8.count + 39
    }

    /// What is kept of it, however it was typed.
    package func mac(_ text: String) -> [UInt8] {
        let letters = text.lowercased().utf8.filter {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
                || (UInt8(ascii: "2")...UInt8(ascii: "7")).contains($0)
        }
        return Array(Cipher.hmacSHA256(key: key, letters).prefix(16))
    }
}
