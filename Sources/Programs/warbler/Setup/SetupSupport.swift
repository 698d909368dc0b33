import Configuration
import Glibc
import Platform
import Primitives

/// A failure of `warbler setup`, described for the administrator.
struct SetupError: Error, CustomStringConvertible {
    let description: String
    /// The error code that the server reported, if any.
    var code: ErrorCode?

    init(_ description: String, code: ErrorCode? = nil) {
        (self.description, self.code) = (description, code)
    }

    /// Describes the system call that has just failed.
    init(cannot action: String) {
        self.init("Cannot \(action): \(String(cString: strerror(errno))).")
    }
}

/// Runs a program and returns its output. Throws that output if the program fails.
@discardableResult
func runTool(_ arguments: [String]) throws -> String {
    let (status, output) = try Subprocess.run(arguments)
    guard status == .exited(0) else { throw SetupError("\(arguments[0]) \(status):\n\(output)") }
    return output
}

/// Repeats a question until it has an answer or a default.
func askOnTerminal(_ question: String, default fallback: String? = nil) throws -> String {
    while true {
        Terminal.note(question + (fallback.map { " [\($0)]" } ?? "") + ": ")
        guard let line = readLine() else {
            throw SetupError("The input ended. Nothing was changed.")
        }
        let words = line.split(whereSeparator: \.isWhitespace)
        if let answer = words.isEmpty ? fallback : words.joined(separator: " ") {
            return answer
        }
    }
}

/// Checks a condition until it holds, and returns false if the time limit expires first.
func waitUntil(seconds: UInt64?, _ condition: () throws -> Bool) rethrows -> Bool {
    let deadline = seconds.map { MonotonicTime.now.adding(milliseconds: $0 * 1_000) }
    while try !condition() {
        guard MonotonicTime.now < deadline ?? .distantFuture else { return false }
        usleep(100_000)
    }
    return true
}

var homeDirectory: String {
    environmentValue("HOME") ?? getpwuid(geteuid()).map { String(cString: $0.pointee.pw_dir) }
        ?? "/"
}

func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

func parent(of path: String) -> String {
    "/" + path.split(separator: "/").dropLast().joined(separator: "/")
}

/// Returns the path if it exists, or otherwise its nearest ancestor that does.
func existingAncestor(of path: String) -> String {
    exists(path) ? path : existingAncestor(of: parent(of: path))
}

func fileStatus(_ path: String) -> stat? {
    var status = stat()
    return stat(path, &status) == 0 ? status : nil
}

/// Returns seconds and nanoseconds since the epoch, or zero if the file does not exist.
func modificationTime(_ path: String) -> (Int, Int) {
    fileStatus(path).map { ($0.st_mtim.tv_sec, $0.st_mtim.tv_nsec) } ?? (0, 0)
}

/// Creates a directory unless it exists. Missing ancestors get the mode 0755.
func createDirectories(_ path: String, mode: mode_t = 0o755) throws {
    guard !exists(path) else { return }
    try createDirectories(parent(of: path))
    guard mkdir(path, mode) == 0, chmod(path, mode) == 0 else {
        throw SetupError(cannot: "create the directory \(path)")
    }
}

/// Returns the text of a file, which may be in /proc, or an empty string if it is unreadable.
func readText(_ path: String) -> String { readToEnd(open(path, O_RDONLY | O_CLOEXEC)) }

/// Reads all text from a descriptor and closes it.
func readToEnd(_ descriptor: Int32) -> String {
    defer { close(descriptor) }
    var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 4_096))
    while case let count = read(descriptor, &buffer, buffer.count), count > 0 {
        bytes += buffer[..<count]
    }
    return String(decoding: bytes, as: UTF8.self)
}

/// Writes a file through a rename, so that a crash leaves either the old or the new file complete.
func writeFile(
    _ text: String,
    to path: String,
    mode: mode_t,
    owner: uid_t? = nil,
    group: gid_t? = nil
) throws {
    let (draft, bytes) = (path + ".draft", Array(text.utf8))
    unlink(draft)
    let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    let directory = open(parent(of: fullPath(path)), O_RDONLY | O_CLOEXEC)
    defer { for opened in [descriptor, directory] { close(opened) } }
    guard descriptor >= 0, write(descriptor, bytes, bytes.count) == bytes.count,
        fchown(descriptor, owner ?? .max, group ?? .max) == 0, fchmod(descriptor, mode) == 0,
        fsync(descriptor) == 0, rename(draft, path) == 0, fsync(directory) == 0
    else { throw SetupError(cannot: "write \(path)") }
}

/// Rewrites a configuration file and keeps the previous one as `FILE.before`. The server can still
/// read a file that root has changed, because the owner and group stay the same.
func replaceConfiguration(
    _ path: String,
    with configuration: Configuration,
    keepsDefaults: Bool = true
) throws {
    unlink(path + ".before")
    guard let old = fileStatus(path), link(path, path + ".before") == 0 else {
        throw SetupError(cannot: "write \(path).before")
    }
    let isRoot = geteuid() == 0
    try writeFile(
        keepsDefaults ? configuration.fileText(replacing: path) : configuration.fileText,
        to: path,
        mode: isRoot ? old.st_mode & 0o664 : 0o600,
        owner: isRoot ? old.st_uid : nil,
        group: isRoot ? old.st_gid : nil
    )
}
