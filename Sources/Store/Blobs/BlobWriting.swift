import Dispatch
package import Encryption
import Glibc
import Synchronization

/// A temporary file that is written sequentially and has no final name yet. It is deleted unless it
/// is published.
struct BlobDraft: ~Copyable {
    /// The number of bytes after which a background sync starts, so that the final sync of a large
    /// file has little left to write.
    private static let syncIntervalBytes = 8 << 20

    private let handle: BlobHandle
    private let directory: BlobDirectory
    private var digest = DigestBuilder()
    private(set) var count = 0
    private var synced = 0
    private let early = EarlySync()
    private var isPublished = false

    init(_ handle: BlobHandle, in directory: BlobDirectory) {
        self.handle = handle
        self.directory = directory
    }

    deinit { if !isPublished { unlink(handle.path) } }

    mutating func append(_ bytes: [UInt8]) throws(BlobError) {
        digest.update(bytes)
        var written = 0
        while written < bytes.count {
            let result = bytes.withUnsafeBytes {
                write(handle.descriptor, $0.baseAddress! + written, bytes.count - written)
            }
            guard result > 0 else {
                if result < 0, errno == EINTR { continue }
                throw .system("write", handle.path)
            }
            written += result
        }
        count += bytes.count
        guard count - synced >= Self.syncIntervalBytes else { return }
        synced = count
        early.begin(handle)
    }

    /// Syncs the file and durably renames it to its digest.
    ///
    /// - Parameter name: The expected digest, or nil to accept any.
    mutating func publish(as name: Digest? = nil) throws(BlobError) -> Digest {
        var whole = DigestBuilder()
        swap(&whole, &digest)
        let found = whole.finish()
        guard name == nil || name == found else {
            throw BlobError(.corrupt, "the copy of media file \(name!) does not match its digest")
        }
        guard fsync(handle.descriptor) == 0 else { throw .system("fsync", handle.path) }
        if let code = early.errorCode { throw .system("fdatasync", handle.path, code: code) }
        try directory.publish(handle.path, as: found)
        isPublished = true
        return found
    }
}

/// A background `fdatasync` that runs while more of the file is written.
private final class EarlySync: Sendable {
    private let isBusy = Atomic(false)
    /// The `errno` of a failed sync, or 0. The kernel reports a lost write only once, so the
    /// failure must be remembered.
    private let failure = Atomic<Int32>(0)

    private let running = DispatchGroup()

    /// The `errno` of a failed sync, or nil if none has failed. It waits for the sync in flight.
    var errorCode: Int32? {
        running.wait()
        let code = failure.load(ordering: .acquiring)
        return code == 0 ? nil : code
    }

    func begin(_ handle: BlobHandle) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        DispatchQueue.global(qos: .utility).async(group: running) { [self] in
            if fdatasync(handle.descriptor) != 0 { failure.store(errno, ordering: .releasing) }
            isBusy.store(false, ordering: .releasing)
        }
    }
}

/// A streaming writer that encrypts one blob.
package struct BlobWriter: ~Copyable {
    private var draft: BlobDraft
    private let key: SecretKey
    private var pending: [UInt8] = []
    private var frames = 0
    /// The number of plaintext bytes appended.
    package private(set) var size = 0

    init(_ draft: consuming BlobDraft, _ key: SecretKey) {
        self.draft = draft
        self.key = key
    }

    package mutating func append(_ bytes: [UInt8]) throws(BlobError) {
        size += bytes.count
        if pending.isEmpty { pending = bytes } else { pending += bytes }
        // Hold back a full frame, because it may turn out to be the last.
        guard pending.count > BlobFormat.frameBytes else { return }
        var sealed = frames == 0 ? BlobFormat.magic : []
        sealed.reserveCapacity(pending.count + pending.count / 1_024 + 64)
        var start = 0
        while pending.count - start > BlobFormat.frameBytes {
            let end = start + BlobFormat.frameBytes
            sealed += seal(pending[start..<end], isLast: false)
            start = end
        }
        pending.removeFirst(start)
        try draft.append(sealed)
    }

    private mutating func seal(_ frame: ArraySlice<UInt8>, isLast: Bool) -> [UInt8] {
        defer { frames += 1 }
        let nonce = BlobFormat.nonce(frames, isLast: isLast)
        return Cipher.sealGCM(key: key, nonce: nonce, aad: BlobFormat.magic, frame)
    }

    /// Writes the last frame and returns the blob's name. The blob is durable when this returns.
    package mutating func finish() throws(BlobError) -> Digest {
        let header = frames == 0 ? BlobFormat.magic : []
        try draft.append(header + seal(pending[...], isLast: true))
        pending = []
        return try draft.publish()
    }
}

/// A writer for a blob that is already encrypted, as received from another node or a backup.
package struct BlobCopy: ~Copyable {
    package let name: Digest
    private var draft: BlobDraft

    init(_ name: Digest, _ draft: consuming BlobDraft) {
        self.name = name
        self.draft = draft
    }

    package var count: Int { draft.count }

    package mutating func append(_ bytes: [UInt8]) throws(BlobError) { try draft.append(bytes) }

    /// Makes the blob durable. Throws if its contents do not match its name.
    package mutating func finish() throws(BlobError) { _ = try draft.publish(as: name) }
}
