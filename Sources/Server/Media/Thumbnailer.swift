package import Blobs
package import Encryption
package import MatrixModel
import Primitives
import Synchronization
import Platform

/// Creates thumbnails with a sandboxed `ImageDecoder`, and caches them in encrypted files for the
/// lifetime of the process.
package final class Thumbnailer: Sendable {
    package enum Failure: Error {
        /// It is no picture of a kind that is made small, or a broken one.
        case noPicture
        /// The image has too many pixels, or decoding it exceeded the time or memory limit.
        case tooLarge
        case overloaded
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

    private static let threads = 2
    private static let waitingMax = 500
    private static let personMax = 100
    private static let keptBytesMax = 1 << 30
    /// The smallest takes a block and an inode.
    private static let countedBytesMin = 16 << 10

    private struct Wish: Hashable {
        let blob: Digest
        let size: ThumbnailSize
        let moves: Bool
    }

    private struct Made {
        let file: Digest
        let salt: UInt64
        let bytes: Int
        var usedAt: MonotonicTime
    }

    private struct State {
        var made: [Wish: Made] = [:]
        var bytes = 0
        var salt: UInt64 = 0
    }

    private let folder: BlobFolder
    private let key: SecretKey
    private let state = Mutex(State())
    private let jobs = SharedJobs<Wish, Result<Made, Failure>>(
        threads: threads,
        waitingMax: waitingMax,
        personMax: personMax,
        niceness: 10
    )

    /// - Parameters:
    ///   - folder: its own; nothing that lies there can be opened any more.
    ///   - key: fresh.
    ///   - secrets: Files and directories that the decoder must not be able to read.
    package init(in folder: BlobFolder, under key: SecretKey, protecting secrets: [String] = []) {
        switch Result(catching: { try ImageDecoder(protecting: secrets) }) {
        case .success(let decoder?): status = .sandboxed(decoder)
        case .success(nil): status = .notInstalled
        case .failure(let error): status = .noSandbox(reason: "\(error)")
        }
        self.folder = folder
        self.key = key
        folder.clear()
    }

    package func stop() {
        jobs.stop()
        folder.clear()
    }

    /// A small copy of a picture.
    ///
    /// - Parameters:
    ///   - moves: whether it may move, if the picture does.
    ///   - person: who waits for it.
    package func thumbnail(
        of blob: Digest,
        _ file: BlobReader,
        _ size: ThumbnailSize,
        moves: Bool,
        for person: UserID
    ) async throws -> BlobReader {
        let beginning = try file.read(0..<min(file.size, ImageKind.beginning))
        guard let kind = ImageKind(beginning) else { throw Failure.noPicture }
        let decoder: ImageDecoder
        switch status {
        case .sandboxed(let available): decoder = available
        case .notInstalled: throw Failure.noProgram
        case .noSandbox: throw Failure.noSandbox
        }
        // What is cut out of a moving picture would jump.
        let wish = Wish(blob: blob, size: size, moves: moves && kind.mayMove && !size.isCropped)
        let made: Made
        if let known = known(wish) {
            made = known
        } else {
            let result = await jobs.outcome(of: wish, for: person) { [self] in
                // Somebody else may have had it made since.
                known(wish).map { .success($0) } ?? make(wish, kind, file, with: decoder)
            }
            made = try (result ?? .failure(.overloaded)).get()
        }
        return try folder.open(made.file, with: key(made.salt))
    }

    /// A picture is gone: so is what was made of it.
    package func forget(_ blob: Digest) {
        let gone = state.withLock { state in
            let gone = state.made.filter { $0.key.blob == blob }
            for (wish, made) in gone {
                state.made[wish] = nil
                state.bytes -= made.bytes
            }
            return gone
        }
        for made in gone.values { folder.remove(made.file) }
    }

    /// Nothing is sealed twice under one key, also where the same is made again.
    private func key(_ salt: UInt64) -> SecretKey {
        Cipher.derive(from: key, for: .thumbnail, number: salt)
    }

    private func known(_ wish: Wish) -> Made? {
        state.withLock { state in
            state.made[wish]?.usedAt = .now
            return state.made[wish]
        }
    }

    private func keep(_ made: Made, for wish: Wish) {
        let old = state.withLock { state in
            state.made[wish] = made
            state.bytes += made.bytes
            return state.bytes > Self.keptBytesMax ? Self.dropOld(&state) : []
        }
        for made in old { folder.remove(made.file) }
    }

    /// Those that nobody has asked for longest, until a tenth is free.
    private static func dropOld(_ state: inout State) -> [Made] {
        var dropped: [Made] = []
        for (wish, made) in state.made.sorted(by: { $0.value.usedAt < $1.value.usedAt }) {
            guard state.bytes > keptBytesMax / 10 * 9 else { break }
            state.made[wish] = nil
            state.bytes -= made.bytes
            dropped.append(made)
        }
        return dropped
    }

    private func make(
        _ wish: Wish,
        _ kind: ImageKind,
        _ file: BlobReader,
        with decoder: ImageDecoder
    ) -> Result<Made, Failure> {
        do {
            let picture = try decoder.thumbnail(of: file, kind, wish.size, animated: wish.moves)
            guard ImageKind(Array(picture.prefix(ImageKind.beginning))) != nil else {
                return .failure(.noPicture)
            }
            let salt = state.withLock { state in
                state.salt += 1
                return state.salt
            }
            var writer = try folder.begin(under: key(salt))
            try writer.append(picture)
            let made = Made(
                file: try writer.finish(),
                salt: salt,
                bytes: max(picture.count, Self.countedBytesMin),
                usedAt: .now
            )
            keep(made, for: wish)
            return .success(made)
        } catch let failure as Failure {
            return .failure(failure)
        } catch is Sandbox.Failure {
            // The sandbox worked at startup, so the system is probably out of processes or memory.
            return .failure(.overloaded)
        } catch is Subprocess.Failure {
            return .failure(.tooLarge)
        } catch let failure as ChildProcess.Failure where !failure.hasGivenUp {
            return .failure(.tooLarge)
        } catch { return .failure(.noPicture) }
    }
}
