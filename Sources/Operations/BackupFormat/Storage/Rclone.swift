import AdminProtocol
import Egress
import Glibc
import KeyFiles
import MatrixModel
import Primitives
import Synchronization
import Platform

/// An rclone process for one remote, controlled over HTTPS on the loopback interface. Its
/// configuration is passed in the environment and is never written to a file.
///
/// Every local user can connect to a loopback port or bind it first, and rclone 1.60 has no Unix
/// sockets. Both sides therefore prove with mutual TLS that they have this process's key. The
/// password alone is not enough: rclone does not check it for `OPTIONS` requests.
package final class Rclone: Sendable {
    /// The name of the remote within the rclone process.
    static let remote = "target:"
    private static let startSeconds = 20
    private static let probeMilliseconds = 2_000
    /// The amount of rclone's text that an error includes.
    private static let errorBytesMax = 2_000

    private static let identity = Result { try LoopbackCertificate() }

    /// The HTTP client for all rclone processes. It calls only the loopback interface.
    private static let client = identity.map { identity -> EgressClient in
        var settings = EgressClient.Settings()
        // rclone's own timeouts for the remote are shorter.
        settings.timeoutMilliseconds = 600_000
        settings.responseBytesMax = ListingLimits.responseBytesMax
        settings.authorities = identity.certificate
        settings.identity = (identity.certificate, identity.privateKey)
        return EgressClient(settings)
    }

    private struct Process {
        var child: Subprocess
        var port: UInt16
        var password: String
    }

    private let settings: RemoteSettings
    private let spool: Spool
    private let process = Mutex<Process?>(nil)

    /// Creates an instance. The process starts on first use.
    ///
    /// - Parameter spool: A private directory for the files that rclone reads.
    init(_ settings: RemoteSettings, spool: Spool) {
        self.settings = settings
        self.spool = spool
    }

    deinit { process.withLock { $0 }?.child.send(SIGTERM) }

    // MARK: Requests

    func call(_ command: String, _ arguments: JSONValue) throws -> JSONView {
        let running = try process.withLock { process in
            if let process, process.child.exists { return process }
            let started = try start()
            process = started
            return started
        }
        let (status, body) = try send(running, command, arguments.json())
        let limits = JSONLimits(bytes: .max, depth: 64, values: body.count)
        let response = try? JSONDocument(parsing: body, limits: limits).root
        guard status == 200, let response else {
            let reason = response?["error"]?.string ?? "rclone returned HTTP status \(status)"
            // The remote chooses this text.
            let start = reason.utf8.prefix(Self.errorBytesMax).map { max($0, UInt8(ascii: " ")) }
            throw StorageError(message: String(decoding: start, as: UTF8.self))
        }
        return response
    }

    private func send(
        _ process: Process,
        _ command: String,
        _ body: String,
        timeoutMilliseconds: Int? = nil
    ) throws -> (status: Int, body: [UInt8]) {
        guard let url = EgressURL("https://127.0.0.1:\(process.port)/\(command)") else {
            throw StorageError(message: "\(command) is not a valid rclone command")
        }
        var request = EgressRequest(.post(Array(body.utf8), type: "application/json"), url)
        request.allowsPrivateAddress = true
        // Every command is safe to repeat.
        request.reusesConnection = true
        request.timeoutMilliseconds = timeoutMilliseconds
        let key = Base64.encode(Array("warbler:\(process.password)".utf8))
        request.headers = [("Authorization", "Basic \(key)")]
        // A callback, unlike a task, does not depend on a free thread in the cooperative pool.
        let result = Mutex<Result<EgressResponse, EgressFailure>>(.failure(.stopped))
        let isDone = Semaphore()
        try Self.client.get().call(request) { outcome in
            result.withLock { $0 = outcome }
            isDone.signal()
        }
        isDone.wait()
        switch result.withLock({ $0 }) {
        case .success(let response): return (response.status, response.body)
        case .failure(.tooLarge): throw StorageError(message: ListingLimits.exceeded)
        case .failure(let failure):
            throw StorageError(
                message: "rclone is not responding: \(failure). If it reported a lack of memory, "
                    + ListingLimits.remedy
            )
        }
    }

    // MARK: The process

    private func start() throws -> Process {
        let port = try Self.freePort()
        // The length of `warbler:<password>` must be a multiple of three, because `Base64.encode`
        // adds no padding.
        let password = hexadecimal(Entropy.bytes(17))
        let identity = try Self.identity.get()
        let certificate = spool.path + "/certificate.pem"
        try replaceFile(identity.certificate, at: certificate)
        defer { try? removeFile(certificate) }
        // The key is much smaller than the buffer of a pipe.
        let key = try Subprocess.makePipe()
        defer { close(key.reader) }
        _ = write(key.writer, identity.privateKey, identity.privateKey.count)
        close(key.writer)
        let commandLine = [
            // rclone holds a whole listing in memory. The stacks of its threads count as data.
            "prlimit", "--data=\(ListingLimits.rcloneBytesMax)", "--stack=\(1 << 20)",
            "rclone", "rcd", "--rc-addr", "127.0.0.1:\(port)",
            "--rc-cert", certificate, "--rc-client-ca", certificate, "--rc-key", "/dev/stdin",
            "--rc-user", "warbler", "--config", "/dev/null", "--contimeout", "10s", "--timeout",
            "30s", "--retries", "1", "--low-level-retries", "2", "--transfers", "1",
            "--buffer-size", "1M", "--log-level", "ERROR",
            // An object that is encrypted again has the same size but different content.
            "--ignore-times",
            // A size that the remote claims must not reserve space on the local disk.
            "--multi-thread-streams", "0", "--local-no-preallocate",
        ]
        var variables = ["RCLONE_RC_PASS=\(password)", "RCLONE_S3_NO_CHECK_BUCKET=true"]
        for name in ["PATH", "HOME", "SSH_AUTH_SOCK"] {
            if let value = getenv(name) { variables.append("\(name)=\(String(cString: value))") }
        }
        variables += EgressPolicy.childEnvironment
        variables += ["GOMAXPROCS=4", "GOMEMLIMIT=\(ListingLimits.rcloneBytesMax / 2)"]
        var files: [Int32] = []
        defer { for file in files { close(file) } }
        variables += try settings.environment(spool: spool, files: &files)
        let spawned = Mutex<Subprocess?>(nil)
        let didSpawn = Semaphore()
        let exitReport = Mutex<String?>(nil)
        let errors = try Subprocess.makePipe()
        // rclone is killed when the thread that started it ends, so that thread waits for rclone.
        let thread = DedicatedThread { [variables, files] in
            // A SIGHUP that reloads the node's configuration must not abort a transfer.
            let child = try? Subprocess(
                commandLine,
                environment: variables,
                input: .descriptor(key.reader),
                error: .descriptor(errors.writer),
                files: files,
                preservedSignals: [SIGHUP],
                diesWithThread: true
            )
            spawned.withLock { $0 = child }
            didSpawn.signal()
            close(errors.writer)
            let output = Self.forwardErrors(from: errors.reader)
            close(errors.reader)
            guard let status = child?.wait() else { return }
            exitReport.withLock {
                $0 = "\(status) during startup" + (output.isEmpty ? "" : ": \(output)")
            }
        }
        thread.start()
        thread.detach()
        didSpawn.wait()
        guard let child = spawned.withLock({ $0 }) else {
            throw StorageError(
                message: "cannot run rclone; install the packages rclone and util-linux (for "
                    + "setpriv)"
            )
        }
        let process = Process(child: child, port: port, password: password)
        let end = MonotonicTime.now.adding(milliseconds: UInt64(Self.startSeconds) * 1_000)
        while MonotonicTime.now < end {
            let probe = try? send(
                process,
                "rc/noop",
                "{}",
                timeoutMilliseconds: Self.probeMilliseconds
            )
            if probe?.status == 200 { return process }
            if let report = exitReport.withLock({ $0 }) {
                throw StorageError(
                    message: "rclone \(report); check that rclone is installed "
                        + "(`apt-get install rclone`) and that the service may run it"
                )
            }
            usleep(50_000)
        }
        child.send(SIGKILL)
        throw StorageError(message: "rclone did not start within \(Self.startSeconds) seconds")
    }

    /// Copies the error output of rclone to standard error until the output ends, and returns its
    /// beginning as one line.
    private static func forwardErrors(from pipe: Int32) -> String {
        var kept: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while case let count = read(pipe, &buffer, buffer.count), count != 0 {
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            _ = write(STDERR_FILENO, buffer, count)
            kept += buffer[..<count].prefix(errorBytesMax - kept.count)
        }
        return String(decoding: kept, as: UTF8.self).split(whereSeparator: \.isWhitespace)
            .joined(separator: " ")
    }

    /// Returns a loopback TCP port that is currently unused.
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
            throw StorageError(message: "no free TCP port is available on the loopback interface")
        }
        return UInt16(bigEndian: address.sin_port)
    }
}
