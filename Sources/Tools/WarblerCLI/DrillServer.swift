import AdminDefinitions
import AdminProtocol
import Backups
import Glibc
import KeyFiles
import Primitives
import Synchronization
import Platform

/// A server that is restored and started in a folder of its own, and leaves nothing behind.
final class DrillServer {
    struct Trouble: Error { let message: String }

    private static let prefix = "warbler-drill-"
    private static let keyVariable = "WARBLER_DRILL_KEY"
    private static let signals = [SIGINT, SIGTERM, SIGHUP]
    private static let interruption = Atomic(false)
    /// Somebody ended the drill: it says nothing about the backup.
    static var wasInterrupted: Bool { interruption.load(ordering: .relaxed) }

    private let folder: String
    /// In the environment of its processes only: what a killed drill leaves behind, nobody can read.
    private let rootKey = hexadecimal(Entropy.bytes(32))
    private var child: Subprocess?

    /// - Parameter parent: Where there is room for it.
    init(in parent: String) throws {
        for name in try fileNames(in: parent) where name.hasPrefix(Self.prefix) {
            Self.removeIfLeft("\(parent)/\(name)")
        }
        var template = Array("\(parent)/\(Self.prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw Trouble(
                message: "Cannot create a temporary directory in \(parent): "
                    + "\(String(cString: strerror(errno)))"
            )
        }
        folder = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        // A drill that is interrupted ends by its children's end, and tidies up.
        _ = Self.wasInterrupted
        for number in Self.signals {
            signal(number) { _ in DrillServer.interruption.store(true, ordering: .relaxed) }
        }
    }

    /// Whoever uses it holds a lock in it.
    private static func removeIfLeft(_ folder: String) {
        let lock = open(folder + "/data/lock", O_RDWR | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        guard lock >= 0, flock(lock, LOCK_EX | LOCK_NB) == 0 else { return }
        try? removeTree(folder)
    }

    private var socket: String { folder + "/admin" }
    private var messages: String { folder + "/messages" }

    /// Restores everything, and returns what it says of it.
    func restore(with recoveryFile: String, from place: String?) throws -> AdminValue {
        try configure(serverName: "drill", partitions: nil)
        var words = ["--restore", fullPath(recoveryFile)]
        if let place { words += ["--from", place] }
        let output = folder + "/answer"
        let status = wait(for: try start(words, output: output))
        let answer = String(decoding: try readSmallFile(output) ?? [], as: UTF8.self)
        guard status == .exited(0), let line = answer.split(separator: "\n").last,
            case .result(let value)? = try? AdminReply(line: Array(line.utf8)),
            let name = value["server_name"]?.string, let partitions = value["partitions"]?.integer
        else { throw Trouble(message: lastMessage) }
        try configure(serverName: name, partitions: partitions)
        return value
    }

    private func configure(serverName: String, partitions: Int64?) throws {
        let port = try Rclone.freePort()
        var settings: [AdminValue.Member] = [
            .init("server", ["name": .string(serverName)]),
            .init("listen", [["address": "127.0.0.1", "port": .integer(Int64(port))]]),
            .init("data", ["directory": .string(folder + "/data")]),
            .init("keys", ["provider": "env", "variable": .string(Self.keyVariable)]),
            .init("admin", ["socket_path": .string(socket)]),
        ]
        if let partitions { settings.append(.init("partitions", ["count": .integer(partitions)])) }
        // JSON is YAML.
        let text = AdminValue.object(settings).json(indented: true) + "\n"
        try replaceFile(Array(text.utf8), at: folder + "/warbler.yaml")
    }

    /// Starts it, and returns its answer to a question once it serves.
    func ask<Response>(_ key: CommandKey<NoArguments, Response>) throws -> Response {
        let request = AdminRequest(key, NoArguments())
        let child = try start([], output: folder + "/output")
        self.child = child
        while true {
            try Self.goOn()
            do {
                return try AdminClient(socketPath: socket).call(request).decode()
            } catch AdminClient.Problem.refused(let failure) where failure.code != "E-NODE-REPLAY" {
                throw Trouble(message: "\(failure.message) [\(failure.code)]")
            } catch is AdminClient.Problem {
                // It is still starting.
                guard !child.hasExited() else {
                    self.child = nil
                    throw Trouble(message: lastMessage)
                }
                usleep(100_000)
            }
        }
    }

    /// Ends it, and removes all that there was of it.
    func remove() {
        if let child {
            child.send(SIGTERM)
            _ = wait(for: child)
        }
        try? removeTree(folder)
    }

    // MARK: Processes

    private var lastMessage: String {
        let text = String(decoding: (try? readSmallFile(messages)) ?? [], as: UTF8.self)
        return text.split(separator: "\n").last.map(String.init)
            ?? "warblerd exited without an error message"
    }

    private func wait(for child: Subprocess) -> Subprocess.ExitStatus {
        child.wait {
            // The signal may have been sent to this process only.
            if Self.wasInterrupted { child.send(SIGTERM) }
        }
    }

    private static func goOn() throws {
        if wasInterrupted { throw Trouble(message: "the drill was interrupted") }
    }

    private func start(_ words: [String], output: String) throws -> Subprocess {
        try Self.goOn()
        setenv(Self.keyVariable, rootKey, 1)
        defer { unsetenv(Self.keyVariable) }
        do throws(Subprocess.Failure) {
            return try Subprocess(
                [OfflineNode.daemonPath, "--config", folder + "/warbler.yaml"] + words,
                output: .outputFile(output),
                error: .outputFile(messages),
                diesWithThread: true
            )
        } catch { throw Trouble(message: "cannot run \(error)") }
    }
}
