import Crypto
import Dispatch
package import Encryption
import FoundationEssentials
import KeyFiles
import Observability
package import Platform
package import Primitives
package import Projections
import Synchronization

/// An error from reading a snapshot or backup.
package enum ArchiveError: Error, Sendable, CustomStringConvertible {
    /// The data is not an archive of this server.
    case unrecognized(String)
    /// The data was encrypted for a different recovery key.
    case wrongKey(wanted: String)
    /// Part of the data is corrupt or missing.
    case corrupt(String)
    /// The storage cannot be reached, so the state of the data is unknown.
    case unreachable(String)
    /// The snapshot or backup has an older format version, which is no longer supported.
    case olderVersion(UInt16)
    /// The snapshot or backup needs a newer release. The value names the format that was found.
    case newerVersion(String)
    /// The backup does not cover the requested point in time.
    case outsideWindow(String)

    /// The catalogue code of `error` if it reports an unsupported format; otherwise nil.
    package static func versionCode(of error: any Error) -> ErrorCode? {
        switch error as? ArchiveError {
        case .olderVersion?, .newerVersion?: ErrorCode.backupVersion
        default: nil
        }
    }

    /// Throws unless the running release can read data of this feature level.
    package static func checkSupported(_ level: FeatureLevel) throws(ArchiveError) {
        if level > BuildInfo.release.levels.upperBound {
            throw .newerVersion("feature level \(level)")
        }
    }

    /// Throws unless the running release can load Raft snapshots of this layout.
    package static func checkSupported(_ layout: RowLayout) throws(ArchiveError) {
        guard BuildInfo.release.layout.canConvert(from: layout) else {
            throw .newerVersion("row layout \(layout)")
        }
    }

    package var description: String {
        switch self {
        case .unrecognized(let reason): reason
        case .wrongKey(let wanted):
            "the data is encrypted for a different recovery key (fingerprint \(wanted))"
        case .corrupt(let reason), .unreachable(let reason), .outsideWindow(let reason): reason
        case .olderVersion(let version):
            "the data was written by an older version of Warbler (format version \(version)) "
                + "and can be used only with that version"
        case .newerVersion(let format):
            "the data was written by a newer version of Warbler (\(format)) and can be used only "
                + "with that version or a later one"
        }
    }
}

/// The constants and key handling of the archive format: a sequence of frames that are encrypted
/// for one recovery key. See `Specs/Formats/Snapshot.md`.
enum ArchiveFormat {
    static let magic = Array("WBLSNAP1".utf8)
    static let version: UInt16 = 7
    static let suite = HPKE.Ciphersuite.XWingMLKEM768X25519_SHA256_AES_GCM_256
    static let prefixCount = 18
    static let encapsulatedCount = 1_120
    /// The maximum frame size, which bounds a reader's allocations and exceeds what any writer
    /// produces.
    static let frameMax = 64 << 20

    static func prefix(_ recipient: RecoveryRecipient) -> [UInt8] {
        var writer = ByteWriter(reserving: prefixCount)
        writer.raw(magic)
        writer.u16(version)
        writer.raw(recipient.fingerprint.bytes)
        return writer.bytes
    }

    /// The bit that marks the last frame in its size field. The flag is also authenticated with the
    /// frame, so truncation between two frames is detected.
    static let lastFlag: UInt32 = 1 << 31

    private static let contentInfo = KeyDerivationLabel.archiveContent.bytes

    /// Converts the exported HPKE secret, which the sender and the recipient share, into the key
    /// that encrypts the frames.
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

    static func digest(of header: [UInt8], as name: String) -> Encryption.Digest {
        Digest(of: header[...], then: Array(name.utf8)[...])
    }

    /// Returns the nonce of a frame. The frame number is unique because each key encrypts only one
    /// archive.
    static func nonce(_ frame: UInt64) -> [UInt8] {
        var writer = ByteWriter(reserving: Cipher.nonceCount)
        writer.u32(0)
        writer.u64(frame)
        return writer.bytes
    }

    /// Wraps the content key for the nodes, which may decrypt the log entries that they already
    /// hold.
    static func seal(_ content: SecretKey, for servers: SecretKey, in prefix: [UInt8]) -> [UInt8] {
        let nonce = Entropy.bytes(Cipher.nonceCount)
        var secret = content.exposedBytes
        defer { Cipher.wipe(&secret) }
        return Cipher.sealWithNonce(key: servers, nonce: nonce, aad: prefix, secret)
    }

    static func open(
        _ sealed: ArraySlice<UInt8>,
        with servers: SecretKey,
        in prefix: [UInt8]
    ) throws -> SecretKey {
        var secret = try Cipher.openWithNonce(key: servers, aad: prefix, sealed)
        defer { Cipher.wipe(&secret) }
        return SecretKey(secret)
    }

    static let forServersCount = Cipher.nonceCount + SecretKey.count + Cipher.tagCount
}

/// A sequential writer of an encrypted archive. The file receives its final name only when all of
/// it is on disk.
///
/// Frames are encrypted and written on a background queue, concurrently with the caller.
package struct ArchiveWriter: ~Copyable {
    /// The maximum number of frames that wait to be encrypted.
    private static let waitingMax = 4

    private struct State: ~Copyable {
        var file: FileDraft?
        var digest: Encryption.Digest
        var frames: UInt64 = 0
        var failure: (any Error)?
        /// The whole file so far, if the caller needs it.
        let copy: Shared<[UInt8]>?

        mutating func append(_ bytes: [UInt8]) throws {
            try file?.append(bytes)
            copy?.withLock { $0 += bytes }
        }
    }

    /// The state that the background queue uses to encrypt and write frames.
    private final class FrameEncryptor: Sendable {
        let content: SecretKey
        let state: Mutex<State>

        init(
            _ file: consuming FileDraft,
            _ digest: Encryption.Digest,
            _ content: SecretKey,
            copy: Shared<[UInt8]>?
        ) {
            self.content = content
            state = Mutex(State(file: file, digest: digest, copy: copy))
        }

        func write(_ pending: PendingFrame, isLast: Bool) {
            // The frame may contain keys. Whichever releases it last, this method or the caller,
            // wipes it in place.
            guard var frame = pending.frame.withLock({ $0.take() }) else { return }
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
                    try state.append(prefix.bytes)
                    try state.append(sealed)
                } catch { state.failure = error }
                state.digest = Digest(
                    of: (state.digest.bytes + prefix.bytes)[...],
                    then: sealed[...]
                )
            }
        }
    }

    /// A box from which a frame can be taken. A closure that captured the frame directly would keep
    /// a second reference to it.
    private final class PendingFrame: Sendable {
        let frame: Mutex<[UInt8]?>
        init(_ frame: [UInt8]) { self.frame = Mutex(frame) }
    }

    private let encryptor: FrameEncryptor
    private let signer: BackupSigner
    private let queue = DispatchQueue(label: "wbl-archive")
    private let slots = DispatchSemaphore(value: waitingMax)
    /// The number of bytes written so far, including queued frames.
    package private(set) var count: Int

    /// Creates the file and writes its header.
    ///
    /// - Parameter name: The object's name. It is covered by the signature, so one object cannot be
    ///   substituted for another.
    /// - Parameter servers: The server's key, if the nodes may also decrypt the archive.
    package init(
        _ path: String,
        as name: String = "",
        for recipient: RecoveryRecipient,
        and servers: SecretKey? = nil,
        signedBy signer: BackupSigner
    ) throws {
        try self.init(FileDraft(path), as: name, for: recipient, and: servers, signedBy: signer)
    }

    /// Writes the header to an empty draft.
    ///
    /// - Parameter copy: Receives all bytes of the file.
    package init(
        _ draft: consuming FileDraft,
        as name: String = "",
        for recipient: RecoveryRecipient,
        and servers: SecretKey? = nil,
        signedBy signer: BackupSigner,
        copy: Shared<[UInt8]>? = nil
    ) throws {
        let prefix = ArchiveFormat.prefix(recipient)
        let sender = try HPKE.Sender(
            recipientKey: recipient.key,
            ciphersuite: ArchiveFormat.suite,
            info: Data(prefix)
        )
        let content = try ArchiveFormat.contentKey(sender)
        var header = prefix + Array(sender.encapsulatedKey)
        let shared = servers.map { ArchiveFormat.seal(content, for: $0, in: prefix) } ?? []
        header.append(UInt8(shared.count))
        header += shared
        try draft.append(header)
        copy?.withLock { [header] in $0 = header }
        let digest = ArchiveFormat.digest(of: header, as: name)
        encryptor = FrameEncryptor(draft, digest, content, copy: copy)
        count = header.count
        self.signer = signer
    }

    package mutating func write(_ frame: [UInt8]) throws { try write(frame, isLast: false) }

    private mutating func write(_ frame: [UInt8], isLast: Bool) throws {
        if let failure = encryptor.state.withLock({ $0.failure }) { throw failure }
        count += frame.count + Cipher.tagCount + 4
        slots.wait()
        let pending = PendingFrame(frame)
        queue.async { [encryptor, slots] in
            encryptor.write(pending, isLast: isLast)
            slots.signal()
        }
    }

    /// Writes the last frame and the signature, publishes the file and returns the signed digest.
    @discardableResult
    package consuming func finish(_ last: [UInt8]) throws -> Encryption.Digest {
        try write(last, isLast: true)
        queue.sync {}
        let signer = signer
        return try encryptor.state.withLock { state in
            if let failure = state.failure { throw failure }
            try state.append(signer.signature(of: state.digest.bytes))
            guard let file = state.file.take() else {
                preconditionFailure("the archive was finished twice")
            }
            try file.publish()
            return state.digest
        }
    }
}

/// A sequential reader of an encrypted archive.
package struct ArchiveReader: ~Copyable {
    private var file: FileStream
    /// The key that decrypts the frames, or nil if a node is reading an archive that only the
    /// recovery key can decrypt.
    private let content: SecretKey?
    private var frames: UInt64 = 0
    private var isAtEnd = false
    private let signer: BackupTrust?
    /// The digest of the data read so far. At the end, it is the signed digest.
    package private(set) var digest: Encryption.Digest

    package init(_ path: String, as name: String = "", with credentials: ArchiveCredentials) throws
    {
        try self.init(FileStream(path), as: name, with: credentials)
    }

    init(
        _ stream: consuming FileStream,
        as name: String,
        with credentials: ArchiveCredentials
    ) throws {
        let prefix = try stream.read(ArchiveFormat.prefixCount)
        var reader = ByteReader(prefix)
        guard (try? reader.raw(8)).map(Array.init) == ArchiveFormat.magic,
            let version = try? reader.u16(), let fingerprint = try? reader.raw(KeyFingerprint.count)
        else {
            throw ArchiveError.unrecognized("the file is not a Warbler snapshot or backup object")
        }
        if (1..<ArchiveFormat.version).contains(version) {
            throw ArchiveError.olderVersion(version)
        }
        if version > ArchiveFormat.version {
            throw ArchiveError.newerVersion("format version \(version)")
        }
        guard version == ArchiveFormat.version else {
            throw ArchiveError.unrecognized(
                "the file has format version \(version), but this release supports "
                    + "only version \(ArchiveFormat.version)"
            )
        }
        let encapsulated = try stream.read(ArchiveFormat.encapsulatedCount)
        let count = try stream.read(1)
        let shared = try stream.read(Int(count.first ?? 0))
        let corruption = ArchiveError.corrupt("the file header is corrupt")
        guard encapsulated.count == ArchiveFormat.encapsulatedCount, let size = count.first,
            [0, ArchiveFormat.forServersCount].contains(Int(size)), shared.count == Int(size)
        else { throw corruption }
        switch credentials.key {
        case .recovery(let key):
            let wanted = KeyFingerprint(fingerprint)
            guard try key.recipient.fingerprint == wanted else {
                throw ArchiveError.wrongKey(wanted: wanted.description)
            }
            do {
                let recipient = try HPKE.Recipient(
                    privateKey: key.key,
                    ciphersuite: ArchiveFormat.suite,
                    info: Data(prefix),
                    encapsulatedKey: Data(encapsulated)
                )
                content = try ArchiveFormat.contentKey(recipient)
            } catch { throw corruption }
        case .servers(let keys):
            guard !shared.isEmpty, !keys.isEmpty else {
                content = nil
                break
            }
            let opened = keys.lazy.compactMap {
                try? ArchiveFormat.open(shared[...], with: $0, in: prefix)
            }
            guard let key = opened.first else { throw corruption }
            content = key
        }
        file = stream
        signer = credentials.signer
        digest = ArchiveFormat.digest(of: prefix + encapsulated + count + shared, as: name)
    }

    package var position: Int { file.position }
    package var count: Int { file.count }
    /// Whether frames are decrypted. Otherwise they are only verified against the signature.
    package var canDecrypt: Bool { content != nil }

    /// Returns the next frame, or nil after the last one. The frame is empty if `canDecrypt` is
    /// false. The caller must wipe frames that contain secrets.
    package mutating func next() throws -> [UInt8]? {
        let start = file.position
        guard !isAtEnd else { return nil }
        let prefix = try file.read(4)
        var header = ByteReader(prefix)
        let corruption = ArchiveError.corrupt(
            "the file is truncated or corrupt at byte offset \(start)"
        )
        guard let size = try? header.u32() else { throw corruption }
        let (isLast, count) = (size & ArchiveFormat.lastFlag != 0, size & ~ArchiveFormat.lastFlag)
        let available = min(ArchiveFormat.frameMax, file.count - file.position)
        guard count >= Cipher.tagCount, count <= available else { throw corruption }
        let sealed = try file.read(Int(count))
        guard sealed.count == Int(count) else { throw corruption }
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
            } catch { throw corruption }
        }
        frames += 1
        isAtEnd = isLast
        digest = Digest(of: (digest.bytes + prefix)[...], then: sealed[...])
        if isLast { try checkEnd() }
        return opened
    }

    private mutating func checkEnd() throws {
        let (extra, signature) = BackupSigner.split(try file.read(BackupSigner.endorsedCount))
        guard extra.isEmpty, signature.count >= BackupSigner.signatureCount,
            file.position == file.count
        else {
            throw ArchiveError.corrupt(
                "the signature at the end of the file is truncated or is followed by extra "
                    + "data"
            )
        }
        if let signer, !signer.isSignature(signature, of: digest.bytes) {
            throw ArchiveError.unrecognized(
                "the signature is invalid: the file is corrupt, or it was not written "
                    + "by the server that the recovery file belongs to"
            )
        }
    }
}
