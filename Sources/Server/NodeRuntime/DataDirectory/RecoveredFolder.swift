import Glibc
import KeyFiles
import LogFiles
import Primitives
package import Synchronization
import Platform

/// A data folder that was made anew inside the one whose place it takes. Each step can be cut off: the next start goes on
/// with it. What was there is kept for a week, like replaced keys in a backup.
package enum RecoveredFolder {
    private static let keptMilliseconds: UInt64 = 7 * 24 * 3_600_000
    private static let oldPrefix = "before-recovery-"
    /// What a server keeps there, but for uploaded files: those are the same whatever the cluster goes on from. People may
    /// have put a key or a certificate beside it.
    private static let names = [
        "log", "state", "keys", "mark", "identity", "peers", "closed", "joining",
    ]

    /// Whether anything of a server lies there.
    package static func hasData(in directory: String) throws -> Bool {
        try names.contains { name in
            let path = "\(directory)/\(name)"
            var status = stat()
            guard lstat(path, &status) == 0 else { return false }
            return try status.st_mode & S_IFMT != S_IFDIR || !fileNames(in: path).isEmpty
        }
    }

    package static func removeData(in directory: String) throws {
        for name in names + ["media"] { try remove("\(directory)/\(name)") }
    }

    /// One that came by the environment is gone from there, and the next start wants it again.
    package static let rootKey = Mutex<(variable: String, key: String)?>(nil)

    package static func path(in directory: String) -> String { directory + "/recovered" }
    private static func note(in directory: String) -> String { directory + "/recovering" }

    package static func isPending(in directory: String) -> Bool {
        access(note(in: directory), F_OK) == 0
    }

    /// The last thing that a process does. Whoever watches it sees it go on.
    package static func startAnewIfPending(in directory: String) {
        guard isPending(in: directory) else { return }
        // Ports would stay taken.
        for name in (try? fileNames(in: "/proc/self/fd")) ?? [] {
            if let open = Int32(name), open > STDERR_FILENO { _ = fcntl(open, F_SETFD, FD_CLOEXEC) }
        }
        if let (variable, key) = rootKey.withLock({ $0 }) { setenv(variable, key, 1) }
        execv("/proc/self/exe", CommandLine.unsafeArgv)
    }

    /// The new folder is whole: from here on there is no way back.
    package static func commit(in directory: String) throws {
        try write("old \(oldPrefix)\(WallTime.now.milliseconds)", in: directory)
    }

    private static func write(_ text: String, in directory: String) throws {
        try replaceFile(Array((text + "\n").utf8), at: note(in: directory))
    }

    /// Puts it in its place, if it is whole, and clears away what is not. In a claimed folder, before anything is opened.
    static func finish(in directory: String) throws {
        let new = path(in: directory)
        guard let text = try readSmallFile(note(in: directory)) else {
            if access(new, F_OK) == 0 { try remove(new) }
            return
        }
        let words = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let old = words.last, old.hasPrefix(oldPrefix) else {
            throw StartFailure(
                "E-DISK-CORRUPT",
                "Cannot complete the quorum loss recovery: the file "
                    + "\(note(in: directory)) is corrupt. This file names the directory that "
                    + "contains the data from before the recovery.",
                exitStatus: 74
            )
        }
        let aside = "\(directory)/\(old)"
        if words[0] == "old" {
            try NodeFiles.makeFolder(aside)
            try move(from: directory, to: aside)
            try write("new \(old)", in: directory)
        }
        try move(from: new, to: directory)
        try removeFile(note(in: directory))
        try NodeFiles.syncFolder(of: note(in: directory))
        // Without the note, the next start would do that.
        try remove(new)
    }

    private static func move(from source: String, to target: String) throws {
        for name in try fileNames(in: source) where names.contains(name) {
            guard rename("\(source)/\(name)", "\(target)/\(name)") == 0 else {
                throw StartFailure(
                    "E-DISK-IO",
                    "Cannot move \(source)/\(name) to \(target): "
                        + "\(String(cString: strerror(errno)))",
                    exitStatus: 74
                )
            }
        }
        for path in [source, target] { try NodeFiles.syncFolder(of: path + "/.") }
    }

    /// Old keys are among it: what was destroyed since must not be readable for ever.
    static func removeOld(in directory: String) {
        let now = WallTime.now
        for name in (try? NodeFiles.folders(in: directory)) ?? [] where name.hasPrefix(oldPrefix) {
            guard let then = UInt64(name.dropFirst(oldPrefix.count)),
                WallTime(milliseconds: then).adding(milliseconds: keptMilliseconds) < now
            else { continue }
            try? remove("\(directory)/\(name)")
        }
    }

    package static func remove(_ path: String) throws {
        do { try removeTree(path) } catch {
            throw StartFailure("E-DISK-IO", "\(error)", exitStatus: 74)
        }
    }
}
