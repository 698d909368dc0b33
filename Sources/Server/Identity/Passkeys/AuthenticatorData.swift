import Encryption
import Primitives

/// What a passkey says for itself, and signs (<https://www.w3.org/TR/webauthn-3/#sctn-authenticator-data>).
struct AuthenticatorData: Sendable {
    static let bytesMax = 2_048
    static let idBytesMax = 1_023

    private struct Flags: OptionSet {
        let rawValue: UInt8
        static let userPresent = Flags(rawValue: 1 << 0)
        static let mayBeCopied = Flags(rawValue: 1 << 3)
        static let isCopied = Flags(rawValue: 1 << 4)
        static let hasPasskey = Flags(rawValue: 1 << 6)
        static let hasExtensions = Flags(rawValue: 1 << 7)
    }

    let signCount: UInt32
    /// Of a new one: its ID, and its public key as COSE has it.
    let passkey: (id: [UInt8], key: [UInt8])?

    /// Refuses what was made for another site, or while nobody touched the passkey.
    init(_ bytes: [UInt8], for site: PasskeySite) throws(PasskeyRefusal) {
        guard bytes.count <= Self.bytesMax else { throw .malformed }
        let host: [UInt8]
        let flags: Flags
        var reader = ByteReader(bytes)
        do {
            host = Array(try reader.raw(Digest.count))
            flags = Flags(rawValue: try reader.u8())
            signCount = try reader.u32()
            passkey =
                flags.contains(.hasPasskey) ? try Self.passkey(from: &reader, of: bytes) : nil
            // What browsers and passkeys add unasked says nothing here.
            if flags.contains(.hasExtensions) { try reader.skipCBOR() }
            try reader.expectEnd()
        } catch { throw .malformed }
        guard host == Cipher.sha256(Array(site.host.utf8)) else { throw .otherSite }
        guard flags.contains(.userPresent) else { throw .nobodyThere }
        guard flags.contains(.mayBeCopied) || !flags.contains(.isCopied) else { throw .malformed }
    }

    private static func passkey(
        from reader: inout ByteReader,
        of bytes: [UInt8]
    ) throws(DecodeError) -> (id: [UInt8], key: [UInt8]) {
        // Who made it: without attestation anybody says anything.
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
