import AdminProtocol
import Encryption
import Glibc
import KeyFiles
import Synchronization
import Threads

/// What rclone says where it cannot do something.
package struct RcloneError: Error, CustomStringConvertible {
    package let message: String
    package var description: String { message }
}

/// One rclone process, asked over loopback, for one remote. Its configuration goes to it in the environment and lies in no
/// file.
package final class Rclone: Sendable {
    /// What the remote is called there.
    static let remote = "target:"
    private static let startSeconds = 20

    private struct Process {
        var pid: pid_t
        var port: UInt16
        var password: String
    }

    /// `key = value` lines of the remote's section.
    private let settings: [(key: String, value: String)]
    private let process = Mutex<Process?>(nil)

    /// - Parameter section: Of rclone's configuration, as `rclone config show NAME` prints it.
    package init(section: String) {
        settings = section.split(whereSeparator: \.isNewline).compactMap { line in
            guard !line.hasPrefix("["), !line.hasPrefix("#"), let equals = line.firstIndex(of: "=")
            else { return nil }
            return (
                Self.trimmed(line[..<equals]), Self.trimmed(line[line.index(after: equals)...])
            )
        }
    }

    /// The section of a remote in the configuration of whoever runs this. Nil where there is none.
    package static func section(of remote: String) -> String? {
        let isName = remote.utf8.allSatisfy {
            (0x30...0x39).contains($0) || (0x41...0x5A).contains($0) || (0x61...0x7A).contains($0)
                || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "-")
        }
        guard isName, !remote.isEmpty, let pipe = popen("rclone config show \(remote) 2>&1", "r")
        else { return nil }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while true {
            let count = fread(&buffer, 1, buffer.count, pipe)
            if count == 0 { break }
            text += buffer[..<count]
        }
        let section = String(decoding: text, as: UTF8.self)
        return pclose(pipe) == 0 && section.hasPrefix("[\(remote)]") ? section : nil
    }

    deinit { if let running = process.withLock({ $0 }) { kill(running.pid, SIGTERM) } }

    private static func trimmed(_ text: Substring) -> String {
        var text = text
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }

    // MARK: Asking

    func call(_ command: String, _ arguments: AdminValue) throws -> AdminValue {
        let running = try process.withLock { process in
            if let process, kill(process.pid, 0) == 0 { return process }
            let started = try start()
            process = started
            return started
        }
        let (status, body) = try ask(running, command, arguments.json())
        let answer = try? AdminValue(parsing: body)
        guard status == 200, let answer else {
            let why = answer?["error"]?.string ?? "rclone returned HTTP status \(status)"
            throw RcloneError(message: why)
        }
        return answer
    }

    private func ask(
        _ process: Process,
        _ command: String,
        _ body: String
    ) throws -> (status: Int, body: [UInt8]) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else {
            throw RcloneError(message: "cannot create a socket to connect to rclone")
        }
        defer { close(descriptor) }
        // rclone has shorter time-outs towards the target.
        var patience = timeval(tv_sec: 600, tv_usec: 0)
        setsockopt(
            descriptor,
            SOL_SOCKET,
            SO_RCVTIMEO,
            &patience,
            socklen_t(MemoryLayout<timeval>.size)
        )
        guard Self.connect(descriptor, to: process.port) else {
            throw RcloneError(message: "rclone is not responding")
        }
        let key = encodeBase64(Array("warbler:\(process.password)".utf8))
        // Of version 1.0: the answer ends with the connection, and has no chunks.
        let request = """
            POST /\(command) HTTP/1.0\r
            Authorization: Basic \(key)\r
            Content-Type: application/json\r
            Content-Length: \(body.utf8.count)\r
            \r
            \(body)
            """
        var left = Array(request.utf8)[...]
        while !left.isEmpty {
            let count = left.withUnsafeBytes {
                send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else {
                throw RcloneError(message: "rclone closed the connection unexpectedly")
            }
            left = left.dropFirst(count)
        }
        var answer: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = recv(descriptor, &buffer, buffer.count, 0)
            guard count >= 0 else { throw RcloneError(message: "rclone is not responding") }
            if count == 0 { break }
            answer += buffer[..<count]
        }
        let end = Array("\r\n\r\n".utf8)
        let text = String(decoding: answer.prefix(12), as: UTF8.self)
        guard let status = Int(text.suffix(3)),
            let head = answer.indices.first(where: { answer[$0...].starts(with: end) })
        else { throw RcloneError(message: "rclone closed the connection unexpectedly") }
        return (status, Array(answer[(head + end.count)...]))
    }

    private static func connect(_ descriptor: Int32, to port: UInt16) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }

    // MARK: The process

    private func start() throws -> Process {
        let port = try Self.freePort()
        // With the user's name a multiple of three: `encodeBase64` pads nothing.
        let password = hexadecimal(Entropy.bytes(17))
        // It ends with the thread that made it, however this process ends.
        let words = [
            "setpriv", "--pdeathsig", "KILL", "rclone", "rcd", "--rc-addr", "127.0.0.1:\(port)",
            "--rc-user", "warbler", "--config", "/dev/null", "--contimeout", "10s", "--timeout",
            "30s", "--retries", "1", "--low-level-retries", "2", "--transfers", "1",
            "--buffer-size", "1M", "--log-level", "ERROR",
            // Sealed anew, an object has the same size and other bytes.
            "--ignore-times",
        ]
        var variables = ["RCLONE_RC_PASS=\(password)", "RCLONE_S3_NO_CHECK_BUCKET=true"]
        for name in ["PATH", "HOME", "SSH_AUTH_SOCK"] {
            if let value = getenv(name) { variables.append("\(name)=\(String(cString: value))") }
        }
        for (key, value) in settings {
            variables.append("RCLONE_CONFIG_TARGET_\(key.uppercased())=\(value)")
        }
        let made = Mutex<pid_t?>(nil)
        let isMade = Semaphore()
        OwnThreadWatch.run { [variables] in
            let pid = Self.spawn(words, variables)
            made.withLock { $0 = pid }
            isMade.signal()
            var status: Int32 = 0
            if let pid { waitpid(pid, &status, 0) }
        }
        isMade.wait()
        guard let pid = made.withLock({ $0 }) else {
            throw RcloneError(
                message: "cannot run rclone; install the packages rclone and util-linux (for "
                    + "setpriv)"
            )
        }
        let process = Process(pid: pid, port: port, password: password)
        for _ in 0..<(Self.startSeconds * 20) {
            if let (status, _) = try? ask(process, "rc/noop", "{}"), status == 200 {
                return process
            }
            guard kill(pid, 0) == 0 else {
                throw RcloneError(
                    message: "rclone exited during startup; check that rclone is installed "
                        + "(`apt-get install rclone`)"
                )
            }
            usleep(50_000)
        }
        kill(pid, SIGKILL)
        throw RcloneError(message: "rclone did not start within \(Self.startSeconds) seconds")
    }

    /// That nobody listens on.
    package static func freePort() throws -> UInt16 {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, size) == 0 && getsockname(descriptor, $0, &size) == 0
            }
        }
        guard isBound else {
            throw RcloneError(message: "no free TCP port is available on the loopback interface")
        }
        return UInt16(bigEndian: address.sin_port)
    }

    private static func spawn(_ words: [String], _ variables: [String]) -> pid_t? {
        var pid = pid_t()
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        // Clients would wait for connections that only rclone still holds.
        for name in (try? fileNames(in: "/proc/self/fd")) ?? [] {
            if let open = Int32(name), open > 2 {
                posix_spawn_file_actions_addclose(&actions, open)
            }
        }
        let result = withCStrings(words) { argv in
            withCStrings(variables) { posix_spawnp(&pid, words[0], &actions, nil, argv, $0) }
        }
        return result == 0 ? pid : nil
    }
}

/// A thread that lives as long as the process it made.
private enum OwnThreadWatch {
    static func run(_ body: @escaping @Sendable () -> Void) {
        let thread = OwnThread(body)
        thread.start()
        thread.detach()
    }
}
