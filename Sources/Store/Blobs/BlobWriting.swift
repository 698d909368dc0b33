import Dispatch
package import Encryption
import Glibc
import Synchronization

/// A file that is written from front to back and has no name yet. What is given up leaves nothing.
struct BlobDraft: ~Copyable {
    /// The disk begins early with what is large, so that the end does not wait for all of it.
    private static let syncedTogether = 8 << 20

    private let handle: BlobHandle
    private let folder: BlobFolder
    private var digest = DigestBuilder()
    private(set) var count = 0
    private var synced = 0
    private let early = EarlySync()
    private var isPublished = false

    init(_ handle: BlobHandle, in folder: BlobFolder) {
        self.handle = handle
        self.folder = folder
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
        guard count - synced >= Self.syncedTogether else { return }
        synced = count
        early.begin(handle)
    }

    /// On disk, under its name, when this returns.
    ///
    /// - Parameter name: what it must be; nil for whatever it is.
    mutating func publish(as name: Digest? = nil) throws(BlobError) -> Digest {
        var whole = DigestBuilder()
        swap(&whole, &digest)
        let found = whole.finish()
        guard name == nil || name == found else {
            throw BlobError(.damaged, "the copy of media file \(name!) does not match its digest")
        }
        guard fsync(handle.descriptor) == 0, !early.hasFailed else {
            throw .system("fsync", handle.path)
        }
        try folder.publish(handle.path, as: found)
        isPublished = true
        return found
    }
}

/// Brings a file to the disk while more of it is written.
private final class EarlySync: Sendable {
    private let isBusy = Atomic(false)
    /// The kernel tells of a lost write once: whoever is told has to remember.
    private let failed = Atomic(false)

    private let running = DispatchGroup()

    /// Waits for the one under way.
    var hasFailed: Bool {
        running.wait()
        return failed.load(ordering: .acquiring)
    }

    func begin(_ handle: BlobHandle) {
        guard !isBusy.exchange(true, ordering: .acquiring) else { return }
        DispatchQueue.global(qos: .utility).async(group: running) { [self] in
            if fdatasync(handle.descriptor) != 0 { failed.store(true, ordering: .releasing) }
            isBusy.store(false, ordering: .releasing)
        }
    }
}

/// Encrypts one file and writes it.
package struct BlobWriter: ~Copyable {
    private var draft: BlobDraft
    private let key: SecretKey
    private var pending: [UInt8] = []
    private var frames = 0
    /// Bytes that went into it.
    package private(set) var size = 0

    init(_ draft: consuming BlobDraft, _ key: SecretKey) {
        self.draft = draft
        self.key = key
    }

    package mutating func append(_ bytes: [UInt8]) throws(BlobError) {
        size += bytes.count
        if pending.isEmpty { pending = bytes } else { pending += bytes }
        // Of a whole frame it is not known whether it is the last.
        guard pending.count > BlobFormat.frameBytes else { return }
        var sealed = frames == 0 ? BlobFormat.beginning : []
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
        return Cipher.sealGCM(key: key, nonce: nonce, aad: BlobFormat.beginning, frame)
    }

    /// On disk when this returns, under the name that is returned.
    package mutating func finish() throws(BlobError) -> Digest {
        let beginning = frames == 0 ? BlobFormat.beginning : []
        try draft.append(beginning + seal(pending[...], isLast: true))
        pending = []
        return try draft.publish()
    }
}

/// Writes a file that is encrypted already, as another node or a backup has it.
package struct BlobCopy: ~Copyable {
    package let name: Digest
    private var draft: BlobDraft

    init(_ name: Digest, _ draft: consuming BlobDraft) {
        self.name = name
        self.draft = draft
    }

    package var count: Int { draft.count }

    package mutating func append(_ bytes: [UInt8]) throws(BlobError) { try draft.append(bytes) }

    /// On disk when this returns. Throws where it is not what its name says.
    package mutating func finish() throws(BlobError) { _ = try draft.publish(as: name) }
}
