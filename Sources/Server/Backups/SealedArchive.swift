import Crypto
import Dispatch
package import Encryption
import FoundationEssentials
import KeyFiles
import Primitives
import Synchronization

/// Why an archive cannot be read.
package enum ArchiveError: Error, Sendable, CustomStringConvertible {
    /// It is of something else, or of a newer release.
    case foreign(String)
    /// It was made for another recovery key.
    case otherKey(wanted: String)
    /// Something in it is not what was written, or is not there any more.
    case damaged(String)
    /// Nobody can say what is there.
    case unreachable(String)
    /// The snapshot or backup has an older format version, which is no longer supported.
    case olderVersion(UInt16)

    /// The catalogue code of `error` if it reports an older format version; otherwise nil.
    package static func versionCode(of error: any Error) -> String? {
        if case ArchiveError.olderVersion = error { "E-BACKUP-VERSION" } else { nil }
    }

    package var description: String {
        switch self {
        case .foreign(let why): why
        case .otherKey(let wanted):
            "the data is encrypted for a different recovery key (fingerprint \(wanted))"
        case .damaged(let why), .unreachable(let why): why
        case .olderVersion(let version):
            "the data was written by an older version of Warbler (format version \(version)) "
                + "and can be used only with that version"
        }
    }
}

/// `Specs/Reference/Formats/Snapshot.md`: frames that one recovery key opens, in the order they were written.
enum ArchiveFormat {
    static let magic = Array("WBLSNAP1".utf8)
    static let version: UInt16 = 2
    static let suite = HPKE.Ciphersuite.XWingMLKEM768X25519_SHA256_AES_GCM_256
    static let prefixCount = 18
    static let encapsulatedCount = 1_120
    /// More than any writer puts into one: a bound for what a reader allocates.
    static let frameMax = 64 << 20

    static func prefix(_ recipient: RecoveryRecipient) -> [UInt8] {
        var writer = ByteWriter(reserving: prefixCount)
        writer.raw(magic)
        writer.u16(version)
        writer.raw(recipient.fingerprint.bytes)
        return writer.bytes
    }

    /// In the size of the last frame, and sealed with it: an archive that was cut off between two is noticed.
    static let lastFlag: UInt32 = 1 << 31

    private static let contentInfo = KeyDerivationLabel.archiveContent.bytes

    /// What seals the frames: both sides of the encapsulated key have it.
    static func contentKey(_ secret: SymmetricKey) -> SecretKey {
        secret.withUnsafeBytes { bytes in
            var copy = Array(bytes)
            defer { Cipher.wipe(&copy) }
            return SecretKey(copy)
        }
    }

    static func contentKey(_ sender: HPKE.Sender) throws -> SecretKey {
        contentKey(try sender.exportSecret(context: contentInfo, outputByteCount: SecretKey.count))
    }

    static func contentKey(_ recipient: HPKE.Recipient) throws -> SecretKey {
        contentKey(
            try recipient.exportSecret(context: contentInfo, outputByteCount: SecretKey.count)
        )
    }

    static func digest(of beginning: [UInt8], as name: String) -> Encryption.Digest {
        Digest(of: beginning[...], then: Array(name.utf8)[...])
    }

    /// Each frame has its own: a key seals one archive.
    static func nonce(_ frame: UInt64) -> [UInt8] {
        var writer = ByteWriter(reserving: Cipher.nonceCount)
        writer.u32(0)
        writer.u64(frame)
        return writer.bytes
    }

    /// The content key again, for the servers, who may open the records that they hold anyway.
    static func seal(_ content: SecretKey, for servers: SecretKey, in prefix: [UInt8]) -> [UInt8] {
        let nonce = Entropy.bytes(Cipher.nonceCount)
        var secret = content.exposedBytes
        defer { Cipher.wipe(&secret) }
        return nonce + Cipher.sealGCM(key: servers, nonce: nonce, aad: prefix, secret)
    }

    static func open(
        _ sealed: ArraySlice<UInt8>,
        with servers: SecretKey,
        in prefix: [UInt8]
    ) throws -> SecretKey {
        let nonce = Array(sealed.prefix(Cipher.nonceCount))
        var secret = try Cipher.openGCM(
            key: servers,
            nonce: nonce,
            aad: prefix,
            sealed.dropFirst(Cipher.nonceCount)
        )
        defer { Cipher.wipe(&secret) }
        return SecretKey(secret)
    }

    static let forServersCount = Cipher.nonceCount + SecretKey.count + Cipher.tagCount
}

/// Writes an archive from front to back. It has its name once all of it is on disk.
///
/// Frames are sealed and written beside whoever makes them.
package struct ArchiveWriter: ~Copyable {
    /// Frames that wait to be sealed.
    private static let waitingMax = 4

    private struct State: ~Copyable {
        var file: FileDraft?
        var digest: Encryption.Digest
        var frames: UInt64 = 0
        var failure: (any Error)?
    }

    /// What belongs to the queue.
    private final class Sealing: Sendable {
        let content: SecretKey
        let state: Mutex<State>

        init(_ file: consuming FileDraft, _ digest: Encryption.Digest, _ content: SecretKey) {
            self.content = content
            state = Mutex(State(file: file, digest: digest))
        }

        func write(_ waiting: Waiting, isLast: Bool) {
            // There may be keys in it. Whoever lets go of it last, this or the one who gave it, wipes it in place.
            guard var frame = waiting.frame.withLock({ $0.take() }) else { return }
            defer { Cipher.wipe(&frame) }
            state.withLock { state in
                guard state.failure == nil else { return }
                let nonce = ArchiveFormat.nonce(state.frames)
                let aad: [UInt8] = [isLast ? 1 : 0]
                let sealed = Cipher.sealGCM(key: content, nonce: nonce, aad: aad, frame)
                state.frames += 1
                var prefix = ByteWriter(reserving: 4)
                prefix.u32(UInt32(sealed.count) | (isLast ? ArchiveFormat.lastFlag : 0))
                do {
                    try state.file?.append(prefix.bytes)
                    try state.file?.append(sealed)
                } catch { state.failure = error }
                state.digest = Digest(
                    of: (state.digest.bytes + prefix.bytes)[...],
                    then: sealed[...]
                )
            }
        }
    }

    /// A frame that is held once: a closure would go on holding what it captured.
    private final class Waiting: Sendable {
        let frame: Mutex<[UInt8]?>
        init(_ frame: [UInt8]) { self.frame = Mutex(frame) }
    }

    private let sealing: Sealing
    private let signer: BackupSigner
    private let queue = DispatchQueue(label: "wbl-archive")
    private let room = DispatchSemaphore(value: waitingMax)
    /// Bytes so far, those that wait included.
    package private(set) var count: Int

    /// - Parameters:
    ///   - name: What it is among others, which is signed, too: none passes for another.
    ///   - servers: The servers' own key, where they may open it too.
    package init(
        _ path: String,
        as name: String = "",
        for recipient: RecoveryRecipient,
        and servers: SecretKey? = nil,
        signedBy signer: BackupSigner
    ) throws {
        let prefix = ArchiveFormat.prefix(recipient)
        let sender = try HPKE.Sender(
            recipientKey: recipient.key,
            ciphersuite: ArchiveFormat.suite,
            info: Data(prefix)
        )
        let content = try ArchiveFormat.contentKey(sender)
        var beginning = prefix + Array(sender.encapsulatedKey)
        let shared = servers.map { ArchiveFormat.seal(content, for: $0, in: prefix) } ?? []
        beginning.append(UInt8(shared.count))
        beginning += shared
        var draft = try FileDraft(path)
        try draft.append(beginning)
        sealing = Sealing(draft, ArchiveFormat.digest(of: beginning, as: name), content)
        count = beginning.count
        self.signer = signer
    }

    package mutating func write(_ frame: [UInt8]) throws { try write(frame, isLast: false) }

    private mutating func write(_ frame: [UInt8], isLast: Bool) throws {
        if let failure = sealing.state.withLock({ $0.failure }) { throw failure }
        count += frame.count + Cipher.tagCount + 4
        room.wait()
        let waiting = Waiting(frame)
        queue.async { [sealing, room] in
            sealing.write(waiting, isLast: isLast)
            room.signal()
        }
    }

    /// Returns the digest that is signed at the end.
    @discardableResult
    package consuming func finish(_ last: [UInt8]) throws -> Encryption.Digest {
        try write(last, isLast: true)
        queue.sync {}
        let signer = signer
        return try sealing.state.withLock { state in
            if let failure = state.failure { throw failure }
            guard var file = state.file.take() else { preconditionFailure("it ends once") }
            try file.append(signer.signature(of: state.digest.bytes))
            try file.publish()
            return state.digest
        }
    }
}

/// Reads an archive from front to back.
package struct ArchiveReader: ~Copyable {
    private var file: FileStream
    /// Nil where the servers look at what only the recovery key opens.
    private let content: SecretKey?
    private var frames: UInt64 = 0
    private var isAtEnd = false
    private let signer: BackupSigner.PublicKey?
    /// Of all that was read; at the end, the one that is signed.
    package private(set) var digest: Encryption.Digest

    package init(_ path: String, as name: String = "", with opener: ArchiveOpener) throws {
        var stream = try FileStream(path)
        let prefix = try stream.read(ArchiveFormat.prefixCount)
        var reader = ByteReader(prefix)
        guard (try? reader.raw(8)).map(Array.init) == ArchiveFormat.magic,
            let version = try? reader.u16(), let fingerprint = try? reader.raw(KeyFingerprint.count)
        else { throw ArchiveError.foreign("the file is not a Warbler snapshot or backup object") }
        if (1..<ArchiveFormat.version).contains(version) {
            throw ArchiveError.olderVersion(version)
        }
        guard version == ArchiveFormat.version else {
            throw ArchiveError.foreign(
                "the file has format version \(version), but this release supports "
                    + "only version \(ArchiveFormat.version)"
            )
        }
        let encapsulated = try stream.read(ArchiveFormat.encapsulatedCount)
        let count = try stream.read(1)
        let shared = try stream.read(Int(count.first ?? 0))
        let damage = ArchiveError.damaged("the file header is corrupt")
        guard encapsulated.count == ArchiveFormat.encapsulatedCount, let size = count.first,
            [0, ArchiveFormat.forServersCount].contains(Int(size)), shared.count == Int(size)
        else { throw damage }
        switch opener.key {
        case .recovery(let key):
            let wanted = KeyFingerprint(fingerprint)
            guard try key.recipient.fingerprint == wanted else {
                throw ArchiveError.otherKey(wanted: wanted.description)
            }
            do {
                let recipient = try HPKE.Recipient(
                    privateKey: key.key,
                    ciphersuite: ArchiveFormat.suite,
                    info: Data(prefix),
                    encapsulatedKey: Data(encapsulated)
                )
                content = try ArchiveFormat.contentKey(recipient)
            } catch { throw damage }
        case .servers(let key):
            guard !shared.isEmpty else {
                content = nil
                break
            }
            do { content = try ArchiveFormat.open(shared[...], with: key, in: prefix) } catch {
                throw damage
            }
        }
        file = stream
        signer = opener.signer
        digest = ArchiveFormat.digest(of: prefix + encapsulated + count + shared, as: name)
    }

    package var position: Int { file.position }
    package var count: Int { file.count }
    /// Whether frames are opened, or only held against the signature.
    package var isOpen: Bool { content != nil }

    /// The next frame, empty where only the recovery key opens it; nil behind the last. Wipe it where it holds secrets.
    package mutating func next() throws -> [UInt8]? {
        let start = file.position
        guard !isAtEnd else { return nil }
        let prefix = try file.read(4)
        var header = ByteReader(prefix)
        let damage = ArchiveError.damaged(
            "the file is truncated or corrupt at byte offset \(start)"
        )
        guard let size = try? header.u32() else { throw damage }
        let (isLast, count) = (size & ArchiveFormat.lastFlag != 0, size & ~ArchiveFormat.lastFlag)
        guard count <= ArchiveFormat.frameMax else { throw damage }
        let sealed = try file.read(Int(count))
        guard sealed.count == Int(count) else { throw damage }
        var opened: [UInt8] = []
        if let content {
            let nonce = ArchiveFormat.nonce(frames)
            do {
                opened = try Cipher.openGCM(
                    key: content,
                    nonce: nonce,
                    aad: [isLast ? 1 : 0],
                    sealed[...]
                )
            } catch { throw damage }
        }
        frames += 1
        isAtEnd = isLast
        digest = Digest(of: (digest.bytes + prefix)[...], then: sealed[...])
        if isLast { try checkEnd() }
        return opened
    }

    private mutating func checkEnd() throws {
        let signature = try file.read(BackupSigner.signatureCount)
        guard signature.count == BackupSigner.signatureCount, file.position == file.count else {
            throw ArchiveError.damaged(
                "the signature at the end of the file is truncated or is followed by extra "
                    + "data"
            )
        }
        if let signer, !signer.isSignature(signature, of: digest.bytes) {
            throw ArchiveError.foreign(
                "the signature is invalid: the file is corrupt, or it was not written "
                    + "by the server that the recovery file belongs to"
            )
        }
    }
}
