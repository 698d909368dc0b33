package import Blobs
package import Encryption
package import MatrixModel
import Primitives
import Synchronization
import Platform

/// A service that creates thumbnails with a sandboxed `ImageDecoder`, and caches them in encrypted
/// files for the lifetime of the process.
package final class Thumbnailer: Sendable {
    /// An error that prevents the creation of a thumbnail.
    package enum Failure: Error {
        /// The file is corrupt or is not in a supported image format.
        case invalidImage
        /// The image has too many pixels, or decoding it exceeded the CPU time or memory limit.
        case tooLarge
        /// The queue is full, or the system lacks CPU time, processes, descriptors or memory.
        case overloaded
        /// The image could not be read from disk, or its thumbnail could not be written.
        case storage(BlobError)
        /// `vipsthumbnail` is not installed.
        case noProgram
        /// The decoder's sandbox could not be set up, so no image is decoded.
        case noSandbox
    }

    /// Whether this node can create thumbnails.
    package enum Status: Sendable {
        case sandboxed(ImageDecoder)
        case notInstalled
        case noSandbox(reason: String)
    }

    package let status: Status

    private static let threads = ProcessResources.threads(forJobsOfBytes: 1 << 30)
    private static let waitingMax = 500
    private static let perUserMax = 100
    private static let cacheBytesMax = 1 << 30
    /// The size of the cache on a nearly full disk.
    private static let cacheBytesMin = 16 << 20
    /// The minimum size charged to the cache, because even a tiny file uses a block and an inode.
    private static let countedBytesMin = 16 << 10

    /// The time for which a rejected image is not decoded again. It is limited because the kernel
    /// can also kill the decoder when the machine is out of memory.
    private static let failureMilliseconds: UInt64 = 600_000
    private static let failuresMax = 10_000

    private struct CacheKey: Hashable {
        let blob: Digest
        let size: ThumbnailSize
        let isAnimated: Bool
    }

    private struct CacheEntry {
        let file: Digest
        let salt: UInt64
        let bytes: Int
        let supportsAnimation: Bool
        var usedAt: MonotonicTime
    }

    private struct State {
        var cached: [CacheKey: CacheEntry] = [:]
        var bytes = 0
        var salt: UInt64 = 0
    }

    private let directory: BlobDirectory
    private let key: SecretKey
    private let hasSpace: @Sendable () -> Bool
    private let state = Mutex(State())
    private let failures = ExpiringCache<CacheKey, Failure>(costMax: failuresMax)
    private let jobs = SharedJobs<CacheKey, Result<CacheEntry, Failure>>(
        threads: threads,
        waitingMax: waitingMax,
        perUserMax: perUserMax,
        niceness: 10
    )

    /// Creates a thumbnailer with an empty cache.
    ///
    /// - Parameter directory: A dedicated cache directory. It is cleared because earlier files can
    ///   no longer be decrypted.
    /// - Parameter key: A newly generated key.
    /// - Parameter secrets: Files and directories that the decoder must not be able to read.
    /// - Parameter hasSpace: Returns whether the cache may grow.
    package init(
        in directory: BlobDirectory,
        under key: SecretKey,
        protecting secrets: [String] = [],
        hasSpace: @escaping @Sendable () -> Bool = { true }
    ) {
        self.hasSpace = hasSpace
        switch Result(catching: { try ImageDecoder(protecting: secrets) }) {
        case .success(let decoder?): status = .sandboxed(decoder)
        case .success(nil): status = .notInstalled
        case .failure(let error): status = .noSandbox(reason: "\(error)")
        }
        self.directory = directory
        self.key = key
        directory.clear()
    }

    package func stop() {
        jobs.stop()
        directory.clear()
    }

    /// Returns a cached thumbnail, for which the original need not be on this node.
    package func cached(of blob: Digest, _ size: ThumbnailSize, isAnimated: Bool) -> BlobReader? {
        func entry(isAnimated: Bool) -> CacheEntry? {
            try? lookUp(CacheKey(blob: blob, size: size, isAnimated: isAnimated))?.get()
        }
        let found =
            entry(isAnimated: isAnimated)
            ?? entry(isAnimated: false).flatMap { $0.supportsAnimation ? nil : $0 }
        return found.flatMap { try? directory.open($0.file, with: key($0.salt)) }
    }

    /// Returns a thumbnail of an image, creating it if it is not cached.
    ///
    /// - Parameter isAnimated: Whether to preserve an animation.
    /// - Parameter user: The requesting user, for fair scheduling.
    package func thumbnail(
        of blob: Digest,
        _ file: BlobReader,
        _ size: ThumbnailSize,
        isAnimated: Bool,
        for user: UserID
    ) async throws -> BlobReader {
        let signature = try file.read(0..<min(file.size, ImageKind.signatureLength))
        guard let kind = ImageKind(signature) else { throw Failure.invalidImage }
        let decoder: ImageDecoder
        switch status {
        case .sandboxed(let available): decoder = available
        case .notInstalled: throw Failure.noProgram
        case .noSandbox: throw Failure.noSandbox
        }
        let cacheKey = CacheKey(
            blob: blob,
            size: size,
            isAnimated: isAnimated && kind.supportsAnimation
        )
        let cached: CacheEntry
        if let lookUp = lookUp(cacheKey) {
            cached = try lookUp.get()
        } else {
            let result = await jobs.outcome(of: cacheKey, for: user) { [self] in
                // Another request may have created the thumbnail in the meantime.
                lookUp(cacheKey) ?? make(cacheKey, kind, file, with: decoder)
            }
            cached = try (result ?? .failure(.overloaded)).get()
        }
        return try directory.open(cached.file, with: key(cached.salt))
    }

    /// Deletes the cached thumbnails of a deleted image.
    package func forget(_ blob: Digest) {
        let gone = state.withLock { state in
            let gone = state.cached.filter { $0.key.blob == blob }
            for (cacheKey, cached) in gone {
                state.cached[cacheKey] = nil
                state.bytes -= cached.bytes
            }
            return gone
        }
        for cached in gone.values { directory.remove(cached.file) }
    }

    /// Derives a separate key for each file, so that no key is reused even if a thumbnail is
    /// recreated.
    private func key(_ salt: UInt64) -> SecretKey {
        Cipher.derive(from: key, for: .thumbnail, number: salt)
    }

    private func lookUp(_ cacheKey: CacheKey) -> Result<CacheEntry, Failure>? {
        if let failure = failures.value(for: cacheKey) { return .failure(failure) }
        return state.withLock { state in
            state.cached[cacheKey]?.usedAt = .now
            return state.cached[cacheKey].map { .success($0) }
        }
    }

    /// Caches and returns a failure that the image itself caused.
    private func remember(_ failure: Failure, for cacheKey: CacheKey) -> Failure {
        failures.insert(failure, for: cacheKey, cost: 1, lifetime: Self.failureMilliseconds)
        return failure
    }

    private func insert(_ cached: CacheEntry, for cacheKey: CacheKey) {
        let limit = hasSpace() ? Self.cacheBytesMax : Self.cacheBytesMin
        let old = state.withLock { state in
            let old = state.bytes > limit ? Self.evictLeastRecentlyUsed(&state, limit) : []
            state.cached[cacheKey] = cached
            state.bytes += cached.bytes
            return old
        }
        for cached in old { directory.remove(cached.file) }
    }

    /// Evicts the least recently used entries until a tenth of the cache is free.
    private static func evictLeastRecentlyUsed(_ state: inout State, _ limit: Int) -> [CacheEntry] {
        var dropped: [CacheEntry] = []
        for (cacheKey, cached) in state.cached.sorted(by: { $0.value.usedAt < $1.value.usedAt }) {
            guard state.bytes > limit / 10 * 9 else { break }
            state.cached[cacheKey] = nil
            state.bytes -= cached.bytes
            dropped.append(cached)
        }
        return dropped
    }

    private func make(
        _ cacheKey: CacheKey,
        _ kind: ImageKind,
        _ file: BlobReader,
        with decoder: ImageDecoder
    ) -> Result<CacheEntry, Failure> {
        do {
            let image = try decoder.thumbnail(
                of: file,
                kind,
                cacheKey.size,
                animated: cacheKey.isAnimated
            )
            guard ImageKind(Array(image.prefix(ImageKind.signatureLength))) != nil else {
                throw Failure.invalidImage
            }
            let salt = state.withLock { state in
                state.salt += 1
                return state.salt
            }
            var writer = try directory.begin(under: key(salt))
            try writer.append(image)
            let cached = CacheEntry(
                file: try writer.finish(),
                salt: salt,
                bytes: max(image.count, Self.countedBytesMin),
                supportsAnimation: kind.supportsAnimation,
                usedAt: .now
            )
            insert(cached, for: cacheKey)
            return .success(cached)
        } catch let failure as Failure {
            return .failure(remember(failure, for: cacheKey))
        } catch let failure as ChildProcess.Failure where failure.cause != .system {
            let reason: Failure = failure.cause == .limit ? .tooLarge : .invalidImage
            return .failure(remember(reason, for: cacheKey))
        } catch let failure as BlobError {
            return .failure(.storage(failure))
        } catch {
            // The sandbox worked at startup, so the system is probably out of resources.
            return .failure(.overloaded)
        }
    }
}
