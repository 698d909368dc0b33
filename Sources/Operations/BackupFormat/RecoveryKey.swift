import Crypto
package import Encryption
import FoundationEssentials

/// The private key that decrypts backups and snapshots. It is generated once and kept by an
/// administrator. The nodes have only its `RecoveryRecipient`, which can encrypt but not decrypt.
package struct RecoveryKey: Sendable {
    private let seed: SecretKey

    private init(_ seed: SecretKey) { self.seed = seed }

    /// Generates a new key.
    package init() throws {
        var bytes = Array(try XWingMLKEM768X25519.PrivateKey().seedRepresentation)
        defer { Cipher.wipe(&bytes) }
        self.init(SecretKey(bytes))
    }

    var key: XWingMLKEM768X25519.PrivateKey {
        get throws {
            try seed.withExposedBytes {
                try XWingMLKEM768X25519.PrivateKey(seedRepresentation: $0, publicKey: nil)
            }
        }
    }

    package var recipient: RecoveryRecipient {
        get throws { try RecoveryRecipient(Array(key.publicKey.rawRepresentation)) }
    }

    // MARK: Text encoding

    private static let version: UInt8 = 1
    /// Crockford's Base32 alphabet, which omits i, l, o and u to avoid confusion with digits and
    /// accidental words.
    private static let alphabet = Array("0123456789abcdefghjkmnpqrstvwxyz".utf8)
    private static let checksumCount = 2

    /// The key as 56 letters and digits in groups of four, for writing down. The last characters
    /// are a checksum that detects transcription errors.
    package var words: String {
        var bytes = [Self.version] + seed.exposedBytes
        defer { Cipher.wipe(&bytes) }
        bytes += Digest(of: bytes).bytes.prefix(Self.checksumCount)
        var text = ""
        var (buffer, bits) = (0, 0)
        for byte in bytes {
            buffer = buffer << 8 | Int(byte)
            bits += 8
            while bits >= 5 {
                bits -= 5
                if text.utf8.count % 5 == 4 { text += "-" }
                text.unicodeScalars.append(Unicode.Scalar(Self.alphabet[buffer >> bits & 31]))
            }
            buffer &= 1 << bits - 1
        }
        return text
    }

    /// Parses the text form of a key, or returns nil if it is invalid. Case, spaces and dashes are
    /// ignored, and letters that resemble digits are read as those digits.
    package init?(_ text: String) {
        var bytes: [UInt8] = []
        defer { Cipher.wipe(&bytes) }
        bytes.reserveCapacity(64)
        var (buffer, bits) = (0, 0)
        for letter in text.lowercased().utf8 where !Array(" -\t\r\n".utf8).contains(letter) {
            let digit: UInt8 =
                switch letter {
                case UInt8(ascii: "o"): UInt8(ascii: "0")
                case UInt8(ascii: "i"), UInt8(ascii: "l"): UInt8(ascii: "1")
                default: letter
                }
            guard let value = Self.alphabet.firstIndex(of: digit), bytes.count < 64 else {
                return nil
            }
            buffer = buffer << 5 | value
            bits += 5
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(buffer >> bits & 255))
            buffer &= 1 << bits - 1
        }
        guard bits == 0, bytes.count == 1 + SecretKey.count + Self.checksumCount,
            bytes[0] == Self.version,
            Digest(of: Array(bytes.dropLast(Self.checksumCount))).bytes.starts(
                with: bytes.suffix(Self.checksumCount)
            )
        else { return nil }
        self.init(SecretKey(bytes[1...SecretKey.count]))
    }
}

/// The public half of a recovery key, which can encrypt a backup but cannot decrypt one.
package struct RecoveryRecipient: Sendable {
    package let bytes: [UInt8]
    let key: XWingMLKEM768X25519.PublicKey

    package init(_ bytes: [UInt8]) throws {
        self.bytes = bytes
        key = try XWingMLKEM768X25519.PublicKey(rawRepresentation: bytes)
    }

    /// A short hash that identifies the key without revealing it.
    package var fingerprint: KeyFingerprint {
        KeyFingerprint(Digest(of: bytes).bytes.prefix(KeyFingerprint.count))
    }
}
