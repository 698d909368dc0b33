import Encryption
import Primitives

/// The WebAuthn authenticator data that a passkey produces and signs.
///
/// - SeeAlso: <https://www.w3.org/TR/webauthn-3/#sctn-authenticator-data>
struct AuthenticatorData: Sendable {
    static let bytesMax = 2_048
    static let idBytesMax = 1_023

    private struct Flags: OptionSet {
        let rawValue: UInt8
        static let userPresent = Flags(rawValue: 1 << 0)
        static let backupEligible = Flags(rawValue: 1 << 3)
        static let backedUp = Flags(rawValue: 1 << 4)
        static let hasAttestedCredential = Flags(rawValue: 1 << 6)
        static let hasExtensions = Flags(rawValue: 1 << 7)
    }

    let signCount: UInt32
    /// The credential ID and COSE public key of a newly created passkey.
    let passkey: (id: [UInt8], key: [UInt8])?

    /// Parses the data. Throws if it is malformed, was created for another relying party or lacks
    /// the user presence flag.
    init(_ bytes: [UInt8], for relyingParty: RelyingParty) throws(PasskeyError) {
        guard bytes.count <= Self.bytesMax else { throw .malformed }
        let host: [UInt8]
        let flags: Flags
        var reader = ByteReader(bytes)
        do {
            host = Array(try reader.raw(Digest.count))
            flags = Flags(rawValue: try reader.u8())
            signCount = try reader.u32()
            passkey =
                flags.contains(.hasAttestedCredential)
                ? try Self.passkey(from: &reader, of: bytes) : nil
            // Browsers and authenticators may add extensions that were not requested. They are
            // ignored.
            if flags.contains(.hasExtensions) { try reader.skipCBOR() }
            try reader.expectEnd()
        } catch { throw .malformed }
        guard host == Cipher.sha256(Array(relyingParty.host.utf8)) else { throw .wrongOrigin }
        guard flags.contains(.userPresent) else { throw .userNotPresent }
        guard flags.contains(.backupEligible) || !flags.contains(.backedUp) else {
            throw .malformed
        }
    }

    private static func passkey(
        from reader: inout ByteReader,
        of bytes: [UInt8]
    ) throws(DecodeError) -> (id: [UInt8], key: [UInt8]) {
        // Skip the AAGUID, which cannot be trusted without attestation.
        _ = try reader.raw(16)
        let count = Int(try reader.u16())
        guard (1...idBytesMax).contains(count) else {
            throw .invalid("invalid credential ID length: \(count) bytes")
        }
        let id = Array(try reader.raw(count))
        let start = bytes.count - reader.remaining
        try reader.skipCBOR()
        return (id, Array(bytes[start..<bytes.count - reader.remaining]))
    }
}
