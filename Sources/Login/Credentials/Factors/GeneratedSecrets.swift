package import Encryption

/// A generator and hasher for recovery codes and app passwords. These secrets are too long to
/// guess, so the server stores a MAC instead of a slow password hash.
package struct GeneratedSecrets: Sendable {
    package static let recoveryCodes = 10
    private static let appPasswordPrefix = "wap-"
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .recoveryCode) }

    /// Formats an 80-bit recovery code as 16 letters and digits in groups of four.
    ///
    /// - Parameter random: 10 fresh random bytes.
    package static func recoveryCode(_ random: [UInt8]) -> String {
        precondition(random.count == 10, "the recovery code does not have 10 random bytes")
        return Base32.grouped(Base32.encode(random).lowercased(), by: "-")
    }

    /// Formats a 160-bit app password.
    ///
    /// - Parameter random: 20 fresh random bytes.
    package static func appPassword(_ random: [UInt8]) -> String {
        precondition(random.count == 20, "the app password does not have 20 random bytes")
        return appPasswordPrefix + Base32.grouped(Base32.encode(random).lowercased(), by: "-")
    }

    /// Returns whether `text` has the format of an app password, which user-chosen passwords do not
    /// have.
    package static func isAppPassword(_ text: String) -> Bool {
        text.hasPrefix(appPasswordPrefix) && text.utf8.count == appPasswordPrefix.utf8.count + 39
    }

    /// Returns the MAC that is stored for a secret. Case and separators are ignored.
    package func mac(_ text: String) -> [UInt8] {
        let letters = text.lowercased().utf8.filter {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
                || (UInt8(ascii: "2")...UInt8(ascii: "7")).contains($0)
        }
        return Array(Cipher.hmacSHA256(key: key, letters).prefix(16))
    }
}
