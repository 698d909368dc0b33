package import Encryption
import Glibc
import KeyFiles
import Observability
package import PeerLinks
import Platform
import Primitives
import Synchronization

/// The replacement of a data directory's contents by a recovered copy that was built inside it.
///
/// Every step can be interrupted, and the next start resumes it. The old data is kept for a week,
/// like replaced keys in a backup.
package enum RecoveredDirectory {
    private static let retentionMilliseconds = 7 * millisecondsPerDay
    private static let oldPrefix = "before-recovery-"
    /// The files and directories that the server owns. Uploaded files are excluded because a
    /// recovery does not change them. Administrators may keep other files here, such as a key or a
    /// certificate.
    private static let names = [
        "log", "state", "keys", "mark", "identity", "peers", "closed", "joining",
    ]
    /// The files that belong to the data or to its node key ring, but are not data by themselves.
    private static let companionNames =
        [LossMarker.name, "seal", DirectorySeal.Cache.contact.rawValue, "restore-notes"]
        + DirectorySeal.File.allCases.map(\.rawValue).filter { !names.contains($0) }

    /// Returns whether the directory contains any server data.
    package static func hasData(in directory: String) throws -> Bool {
        try names.contains { name in
            let path = "\(directory)/\(name)"
            var status = stat()
            guard lstat(path, &status) == 0 else { return false }
            return try status.st_mode & S_IFMT != S_IFDIR || !fileNames(in: path).isEmpty
        }
    }

    /// Deletes all server data except the uploaded files.
    package static func removeData(in directory: String) throws {
        for name in names + companionNames + [SearchIndexService.directoryName] {
            try remove("\(directory)/\(name)")
        }
    }

    package static func path(in directory: String) -> String { directory + "/recovered" }
    private static func markerPath(in directory: String) -> String { directory + "/recovering" }

    package static func isPending(in directory: String) -> Bool {
        access(markerPath(in: directory), F_OK) == 0
    }

    /// Re-executes the process if a recovery is pending, so that a supervisor sees no exit. Call
    /// this last.
    package static func restartIfPending(in directory: String) {
        guard isPending(in: directory) else { return }
        // Otherwise inherited sockets would keep their ports in use.
        for name in (try? fileNames(in: "/proc/self/fd")) ?? [] {
            if let open = Int32(name), open > STDERR_FILENO { _ = fcntl(open, F_SETFD, FD_CLOEXEC) }
        }
        if let (variable, key) = NodeFiles.environmentKey.withLock({ $0 }) {
            setenv(variable, hexadecimal(key.secret.exposedBytes), 1)
        }
        NotificationSocket.restoreEnvironment()
        LogQueue.flush()
        execv("/proc/self/exe", CommandLine.unsafeArgv)
    }

    /// Marks the recovered directory as complete. This cannot be undone.
    package static func commit(in directory: String) throws {
        do { try write("old \(oldPrefix)\(WallTime.now.milliseconds)", in: directory) } catch {
            // The marker exists if only its sync has failed.
            try? removeFile(markerPath(in: directory))
            throw error
        }
    }

    private static func write(_ text: String, in directory: String) throws {
        try replaceFile(Array((text + "\n").utf8), at: markerPath(in: directory))
    }

    /// Moves a complete recovered directory into place, or deletes an incomplete one. Call this in
    /// a claimed directory, before opening any files.
    static func finish(in directory: String) throws {
        let new = path(in: directory)
        guard let text = try readSmallFile(markerPath(in: directory)) else {
            if access(new, F_OK) == 0 { try remove(new) }
            return
        }
        let words = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let old = words.last, old.hasPrefix(oldPrefix), !old.contains("/")
        else {
            throw StartFailure(
                .diskCorrupt,
                "Cannot complete the quorum loss recovery: the file "
                    + "\(markerPath(in: directory)) is corrupt. This file names the directory that "
                    + "contains the data from before the recovery."
            )
        }
        let aside = "\(directory)/\(old)"
        if words[0] == "old" {
            try NodeFiles.createDirectory(aside)
            try move(from: directory, to: aside)
            // The new key ring cannot decrypt the index.
            try? remove("\(directory)/\(SearchIndexService.directoryName)")
            try write("new \(old)", in: directory)
        }
        try move(from: new, to: directory)
        try removeFile(markerPath(in: directory))
        try NodeFiles.syncParentDirectory(of: markerPath(in: directory))
        // If this is interrupted, the next start removes the directory because the marker is gone.
        try remove(new)
    }

    private static func move(from source: String, to target: String) throws {
        for name in try fileNames(in: source) where (names + companionNames).contains(name) {
            guard rename("\(source)/\(name)", "\(target)/\(name)") == 0 else {
                throw StartFailure(
                    .diskIO,
                    "Cannot move \(source)/\(name) to \(target): "
                        + "\(String(cString: strerror(errno)))"
                )
            }
        }
        for path in [source, target] { try NodeFiles.syncParentDirectory(of: path + "/.") }
    }

    /// Returns the nodes that recoveries have excluded, for as long as the old data is kept.
    package static func formerPeers(in directory: String) -> [NamedPeer] {
        ((try? oldNames(in: directory)) ?? [])
            .flatMap { (try? PeersFile.readUnverified(in: "\(directory)/\($0)"))?.others ?? [] }
    }

    private static func oldNames(in directory: String) throws -> [String] {
        try NodeFiles.subdirectories(in: directory).filter { $0.hasPrefix(oldPrefix) }
    }

    /// Makes all pre-recovery data unreadable. Call this before keys are reported as destroyed,
    /// because the old key rings decrypt copies of them.
    package static func destroyOldKeyRings(in directory: String) throws(KeyError) {
        let names: [String]
        do { names = try oldNames(in: directory) } catch {
            throw KeyError(.keyringIO, "\(error)", remedy: "Check the disk")
        }
        for name in names { try destroyKeyRings(in: "\(directory)/\(name)") }
    }

    /// Overwrites the key rings of a data directory, if it has any, before their blocks are freed.
    private static func destroyKeyRings(in directory: String) throws(KeyError) {
        // A planted link must not lead to other key rings.
        for path in [directory, directory + "/keys"] {
            var status = stat()
            guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { return }
        }
        try ClusterKeyRingFile(directory: directory + "/keys").destroy()
        try KeyRingFile(directory: directory + "/keys").destroy()
    }

    /// Deletes pre-recovery data after its retention period. It contains old keys, and erased
    /// content must not stay readable indefinitely.
    package static func removeOld(in directory: String) throws {
        let now = WallTime.now
        var failure: (any Error)?
        for name in try oldNames(in: directory) {
            guard let then = UInt64(name.dropFirst(oldPrefix.count)),
                WallTime(milliseconds: then).adding(milliseconds: retentionMilliseconds) < now
            else { continue }
            do { try remove("\(directory)/\(name)") } catch { failure = error }
        }
        if let failure { throw failure }
    }

    /// Deletes a file or a directory. The key rings of a copied data directory are overwritten.
    package static func remove(_ path: String) throws {
        try? destroyKeyRings(in: path)
        do { try removeTree(path) } catch {
            throw StartFailure(.diskIO, "\(error)")
        }
    }
}
