internal import Primitives
import Primitives

/// The part of a key ring file that can be read without a key. It identifies the key ring in error
/// messages.
package struct KeyRingPreamble: Sendable, Equatable {
    package let ringID: [UInt8]
    package let generation: UInt64
    package let slots: [RootSlot]
    fileprivate let header: [UInt8]
    fileprivate let nonce: [UInt8]
    fileprivate let body: [UInt8]

    /// A description such as `key ring 0a1b…, generation 4; slots current 11aa…, next 22bb…`.
    package var summary: String {
        let slots = slots.map { "\($0.kind) \($0.fingerprint)" }.joined(separator: ", ")
        return "key ring \(hexadecimal(ringID.prefix(8))), generation \(generation); slots \(slots)"
    }
}

private enum KeyRingFormat {
    static let magic = Array("WBLRING1".utf8)
    static let version: UInt16 = 2
    /// AES-256-GCM and HKDF-SHA-256.
    static let suite: UInt16 = 1
    static let slotsMax = 8
}

/// The key ring file format (`Specs/Formats/Keyring.md`).
extension SealedKeyRing {
    /// Returns the contents of the key ring file. `nonce` must be 12 fresh random bytes.
    package func encoded(nonce: [UInt8]) -> [UInt8] {
        var body = body
        defer { Cipher.wipe(&body) }
        var file = ByteWriter(reserving: 256 + body.count)
        file.raw(KeyRingFormat.magic)
        file.u16(KeyRingFormat.version)
        file.u16(KeyRingFormat.suite)
        file.u8(Self.kind.rawValue)
        file.raw(ringID)
        file.u64(generation)
        file.u8(UInt8(slots.count))
        for slot in slots {
            file.u8(slot.kind.rawValue)
            file.raw(slot.fingerprint.bytes)
            file.blob(slot.wrapped)
        }
        let sealed = Cipher.sealGCM(
            key: Self.bodyKey(envelope.ringKey, ringID),
            nonce: nonce,
            aad: file.bytes,
            body
        )
        file.raw(nonce)
        file.u32(UInt32(sealed.count))
        file.raw(sealed)
        file.raw(Cipher.sha256(file.bytes))
        return file.bytes
    }

    /// Validates and parses the file as far as possible without a key.
    ///
    /// - Throws: `E-KEYRING-CORRUPT` if the file is not intact, or `E-NODE-VERSION` if it has an
    ///   unknown format version.
    package static func preamble(of bytes: [UInt8]) throws(KeyError) -> KeyRingPreamble {
        guard bytes.count > KeyRingFormat.magic.count + Digest.count,
            bytes.starts(with: KeyRingFormat.magic)
        else {
            throw corruptionError("the file has no key ring header")
        }
        let end = bytes.count - Digest.count
        guard Digest(of: bytes[..<end]) == Digest(bytes[end...]) else {
            throw corruptionError("checksum mismatch")
        }
        do throws(DecodeError) {
            return try parse(bytes[..<end])
        } catch {
            // This is not corruption, so the previous generation must not take the file's place.
            if case .unknownVersion(let version) = error {
                throw KeyError(
                    .nodeVersion,
                    "\(kind.fileName) has format version \(version), which this release does not "
                        + "support. Nothing was changed",
                    remedy: "Start the release that wrote the file"
                )
            }
            throw corruptionError(error.description)
        }
    }

    /// Decrypts a key ring with a root key.
    ///
    /// - Throws: `E-KEYRING-CORRUPT` if the file is corrupt, or `E-KEY-MISMATCH`, with the slots'
    ///   fingerprints, if `root` decrypts no slot.
    package init(opening bytes: [UInt8], root: SecretKey) throws(KeyError) {
        let preamble = try Self.preamble(of: bytes)
        let ringKey = preamble.slots.lazy.compactMap {
            $0.open(with: root, ringID: preamble.ringID)
        }.first
        guard let ringKey else {
            throw KeyError(
                .keyMismatch,
                "The root key with fingerprint \(root.fingerprint) cannot decrypt "
                    + "\(Self.kind.fileName) (\(preamble.summary)). Nothing was changed",
                remedy: "Configure a root key whose fingerprint matches one of the slots"
            )
        }
        var body: [UInt8]
        do throws(SealError) {
            body = try Cipher.openGCM(
                key: Self.bodyKey(ringKey, preamble.ringID),
                nonce: preamble.nonce,
                aad: preamble.header,
                preamble.body[...]
            )
        } catch {
            throw Self.corruptionError("the encrypted keys failed authentication")
        }
        defer { Cipher.wipe(&body) }
        let envelope = KeyRingEnvelope(
            ringID: preamble.ringID,
            generation: preamble.generation,
            slots: preamble.slots,
            ringKey: ringKey
        )
        do throws(DecodeError) {
            self = try Self(envelope: envelope, body: body)
        } catch {
            throw Self.corruptionError(error.description)
        }
    }

    private static func parse(_ bytes: ArraySlice<UInt8>) throws(DecodeError) -> KeyRingPreamble {
        var reader = ByteReader(bytes)
        _ = try reader.raw(KeyRingFormat.magic.count)
        let version = try reader.u16()
        guard version == KeyRingFormat.version else { throw .unknownVersion(UInt64(version)) }
        let suite = try reader.u16()
        guard suite == KeyRingFormat.suite else { throw .invalid("unknown cipher suite \(suite)") }
        let rawKind = try reader.u8()
        guard let kind = KeyRingKind(rawValue: rawKind) else { throw .unknownKind(UInt64(rawKind)) }
        guard kind == Self.kind else { throw .invalid("the file has the type \(kind.fileName)") }
        let ringID = Array(try reader.raw(16))
        let generation = try reader.u64()
        let slotCount = Int(try reader.u8())
        guard slotCount <= KeyRingFormat.slotsMax else {
            throw .invalid("too many key slots (\(slotCount))")
        }
        var slots: [RootSlot] = []
        for _ in 0..<slotCount {
            let rawKind = try reader.u8()
            guard let kind = RootSlot.Kind(rawValue: rawKind) else {
                throw .unknownKind(UInt64(rawKind))
            }
            let fingerprint: KeyFingerprint = .init(try reader.raw(KeyFingerprint.count))
            slots.append(
                RootSlot(
                    kind: kind,
                    fingerprint: fingerprint,
                    wrapped: Array(try reader.blob())
                )
            )
        }
        let header = Array(bytes.dropLast(reader.remaining))
        let nonce = Array(try reader.raw(Cipher.nonceCount))
        let bodyCount = Int(try reader.u32())
        let body = Array(try reader.raw(bodyCount))
        try reader.expectEnd()
        return KeyRingPreamble(
            ringID: ringID,
            generation: generation,
            slots: slots,
            header: header,
            nonce: nonce,
            body: body
        )
    }

    private static func bodyKey(_ ringKey: SecretKey, _ ringID: [UInt8]) -> SecretKey {
        Cipher.derive(from: ringKey, salt: ringID, for: .ringBody)
    }

    private static func corruptionError(_ why: String) -> KeyError {
        KeyError(
            .keyringCorrupt,
            "\(kind.fileName) is corrupt: \(why)",
            remedy: "Restore the file from a copy. The data cannot be decrypted without it"
        )
    }
}

extension ByteWriter {
    /// Appends the 32 bytes of a key. The owner of the writer must wipe its buffer.
    package mutating func secret(_ key: SecretKey) {
        key.withUnsafeBytes { bytes.append(contentsOf: $0) }
    }
}
