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
    /// The statistics group of all transfers. A group for each would cost rclone a timer each.
    static let transferGroup: JSONValue = "transfers"
    /// The interval at which the size of a download is checked.
    private static let sizeCheckMilliseconds: UInt64 = 50
    /// The same for a download that a client reads while it arrives.
    private static let pollMilliseconds: UInt64 = 4
    /// The time within which such a download must begin.
    private static let firstByteMilliseconds: UInt64 = 15_000
    private static let progressCheckMilliseconds: UInt64 = 5_000
    /// The lowest average rate of a large transfer.
    private static let bytesPerMillisecondMin = 2
    private static let bulkBytesMin = 256 << 10
    private static let startSeconds = 20
    private static let probeMilliseconds = 2_000
    /// The amount of rclone's text that an error includes.
    private static let errorBytesMax = 2_000

    private static let identity = Result { try LoopbackCertificate() }

    /// The HTTP client for all rclone processes. It calls only the loopback interface.
    private static let client = identity.map { identity -> EgressClient in
        var settings = EgressClient.Settings()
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

    /// The kind of a command, which determines its limits.
    enum Work {
        case request
        case listing
        case versionListing
        case upload(bytes: Int, cancelledBy: (any WriteFence)?)
        case download(to: String, bytesMax: Int, poll: (@Sendable () -> Void)? = nil)

        /// The time limit that applies even if the command makes progress.
        fileprivate var millisecondsMax: Int {
            switch self {
            case .request, .listing: Int(StorageTimes.listingMilliseconds)
            case .versionListing: Int(StorageTimes.versionListingMilliseconds)
            case .upload(let bytes, _), .download(_, let bytes, _):
                Work.request.millisecondsMax + min(bytes, 1 << 32) / Rclone.bytesPerMillisecondMin
            }
        }
    }

    private enum State {
        case stopped
        case running(Process)
        case failed(StorageError, at: MonotonicTime)
    }

    let settings: RemoteSettings
    /// The path of the target within the remote.
    let path: String
    /// A private directory for the files that rclone reads and writes.
    let spool: Spool
    /// A second process for large uploads, or nil. rclone sends other SFTP requests on the connection
    /// of a running upload, where each of them waits behind megabytes of data.
    private let bulkUploader: Rclone?
    private let state = Mutex(State.stopped)
    /// The number of transferred bytes, and the time at which any command last made progress.
    private let progress = Shared<(bytes: Int64, time: MonotonicTime)>((0, .zero))

    /// Creates an instance. The process starts on first use.
    init(_ settings: RemoteSettings, path: String, spool: Spool, isBulkUploader: Bool = false) {
        self.settings = settings
        self.path = path
        self.spool = spool
        bulkUploader =
            settings.usesSFTP && !isBulkUploader
            ? Rclone(settings, path: path, spool: spool, isBulkUploader: true) : nil
    }

    deinit {
        if case .running(let process) = state.withLock({ $0 }) { process.child.send(SIGTERM) }
    }

    /// The directory of the target, in rclone's notation.
    var root: String { "\(RemoteSettings.name(at: 0)):\(path)" }

    // MARK: Requests

    /// Runs a command once. Returns nil if the file or directory does not exist.
    func call(_ command: String, _ arguments: JSONValue, _ work: Work) throws -> JSONView? {
        if let bulkUploader, case .upload(Self.bulkBytesMin..., _) = work {
            return try bulkUploader.call(command, arguments, work)
        }
        let process = try connectedProcess()
        let response: EgressResponse
        do { response = try run(command, arguments, work, in: process) } catch let error
            as StorageError where error.isTransient
        {
            // An abandoned upload could otherwise continue and destroy the result of its retry.
            state.withLock { state in
                guard case .running(let current) = state, current.child.id == process.child.id
                else { return }
                process.child.send(SIGKILL)
                state = .stopped
            }
            throw error
        }
        return try result(of: response)
    }

    /// Returns a process that has opened the remote. If several commands opened it at once, each
    /// would log in, and an SSH server would refuse most of them.
    private func connectedProcess() throws -> Process {
        let begun = MonotonicTime.now
        return try state.withLock { state -> Process in
            if case .running(let process) = state, process.child.exists { return process }
            // The threads that waited for an attempt share its result.
            if case .failed(let error, let time) = state, time > begun { throw error }
            var child: Subprocess?
            do {
                let process = try start()
                child = process.child
                _ = try result(
                    of: run("operations/fsinfo", ["fs": .string(root)], .request, in: process)
                )
                state = .running(process)
                return process
            } catch {
                child?.send(SIGKILL)
                // Callers would mistake other errors for a missing or corrupt file of the target.
                let failure = error as? StorageError ?? StorageError(message: "\(error)")
                state = .failed(failure, at: .now)
                throw failure
            }
        }
    }

    private static func json(of response: EgressResponse) -> JSONView? {
        let limits = JSONLimits(bytes: .max, depth: 64, values: response.body.count)
        return try? JSONDocument(parsing: response.body, limits: limits).root
    }

    private func result(of response: EgressResponse) throws -> JSONView? {
        let json = Self.json(of: response)
        if response.status == 200, let json {
            progress.withLock { $0.time = .now }
            return json
        }
        let reason = json?["error"]?.string ?? "rclone returned HTTP status \(response.status)"
        // The remote chooses this text.
        let start = reason.utf8.prefix(Self.errorBytesMax).map { max($0, UInt8(ascii: " ")) }
        let message = String(decoding: start, as: UTF8.self)
        switch RcloneFailure(status: response.status, message: message) {
        case .missing: return nil
        case .corrupt: throw ArchiveError.corrupt(message)
        case .refused:
            let remedy =
                message.contains("x509:")
                ? "the storage needs a valid certificate that the operating system trusts"
                : "if the credentials have changed, enter them with `rclone config`"
            throw StorageError(message: "\(message); \(remedy)")
        case .permanent: throw StorageError(message: message)
        case .changed: throw StorageError(message: message, isTransient: true, fileChanged: true)
        case .transient: throw StorageError(message: message, isTransient: true)
        }
    }

    /// Sends a command, and cancels it if it exceeds its limits.
    ///
    /// Transfers compete for one link, so the progress of any of them counts for all. rclone itself
    /// closes a single connection that has become silent.
    private func run(
        _ command: String,
        _ arguments: JSONValue,
        _ work: Work,
        in process: Process
    ) throws -> EgressResponse {
        let begun = MonotonicTime.now
        var checked = begun
        let poll: (() -> Void)? = if case .download(_, _, let poll) = work { poll } else { nil }
        return try send(
            process,
            command,
            arguments,
            timeoutMilliseconds: work.millisecondsMax,
            checkMilliseconds: poll == nil ? Self.sizeCheckMilliseconds : Self.pollMilliseconds
        ) {
            poll?()
            // A remote can send more than it lists, and the spool is on the data disk.
            if case .download(let file, let bytesMax, _) = work, fileSize(file) > bytesMax {
                throw sizeError(bytesMax)
            }
            // rclone can retry a single unreadable object for minutes while other requests succeed.
            if case .download(let file, _, .some) = work,
                MonotonicTime.now.milliseconds(since: begun) > Self.firstByteMilliseconds,
                fileSize(file) <= 0
            {
                throw StorageError(message: "the store sent no data; check the storage server")
            }
            // A transient error kills rclone, which would otherwise delete the file.
            if case .upload(_, let fence?) = work, fence.isRevoked {
                throw StorageError(message: "the upload was cancelled", isTransient: true)
            }
            if case .listing = work { return }
            if case .versionListing = work { return }
            guard MonotonicTime.now.milliseconds(since: checked) >= Self.progressCheckMilliseconds
            else { return }
            checked = .now
            let stall = StorageTimes.stallMilliseconds
            guard checked.milliseconds(since: max(begun, lastProgress(of: process))) < stall else {
                throw StorageError(
                    message: "the target has not responded for \(stall / 1_000) seconds; check the "
                        + "network and the storage server",
                    isTransient: true
                )
            }
        }
    }

    private func lastProgress(of process: Process) -> MonotonicTime {
        let response = try? send(process, "core/stats", ["group": Self.transferGroup])
        let bytes = response.flatMap(Self.json(of:))?["bytes"]?.integer
        return progress.withLock { progress in
            if let bytes, bytes != progress.bytes { progress = (bytes, .now) }
            return progress.time
        }
    }

    /// Sends a request. `check` runs repeatedly while it is pending, and cancels it by throwing.
    private func send(
        _ process: Process,
        _ command: String,
        _ arguments: JSONValue,
        timeoutMilliseconds: Int = Rclone.probeMilliseconds,
        checkMilliseconds: UInt64 = Rclone.sizeCheckMilliseconds,
        check: () throws -> Void = {}
    ) throws -> EgressResponse {
        guard let url = NetworkURL("https://127.0.0.1:\(process.port)/\(command)") else {
            throw StorageError(message: "\(command) is not a valid rclone command")
        }
        var request = EgressRequest(.post(arguments.serialized(), type: "application/json"), url)
        request.allowsPrivateAddress = true
        // Every command is safe to repeat.
        request.reusesConnection = true
        request.timeoutMilliseconds = timeoutMilliseconds
        let key = Base64.encode(Array("warbler:\(process.password)".utf8))
        request.headers = [("Authorization", "Basic \(key)")]
        // A callback, unlike a task, does not depend on a free thread in the cooperative pool.
        let result = Shared<Result<EgressResponse, EgressFailure>?>(nil)
        let isDone = Semaphore()
        let pending = try Self.client.get().call(request) { outcome in
            result.withLock { $0 = outcome }
            isDone.signal()
        }
        defer { pending.cancel() }
        while true {
            _ = isDone.wait(
                until: MonotonicTime.now.adding(milliseconds: checkMilliseconds)
            )
            switch result.withLock({ $0 }) {
            case nil: try check()
            case .success(let response)?: return response
            case .failure(.tooLarge)?: throw StorageError(message: ListingLimits.exceeded)
            case .failure(let failure)?:
                throw StorageError(
                    message: "rclone or the target is not responding: \(failure). If rclone "
                        + "reported a lack of memory, \(ListingLimits.remedy)",
                    isTransient: true
                )
            }
        }
    }

    // MARK: The process

    private func start() throws -> Process {
        let port = try Self.freePort()
        // The length of `warbler:<password>` must be a multiple of three, because `Base64.encode`
        // adds no padding.
        let password = hexadecimal(Entropy.bytes(17))
        let identity = try Self.identity.get()
        let certificate = spool.path + "/certificate-\(port).pem"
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
            "30s", "--retries", "1", "--low-level-retries", "2", "--buffer-size", "0",
            // The sum of these two options limits the number of concurrent requests.
            "--transfers", "\(ParallelTransfers.countMax)", "--checkers",
            "\(ParallelTransfers.countMax)",
            "--fs-cache-expire-duration", "8760h", "--rc-job-expire-duration", "1s",
            "--rc-job-expire-interval", "1s",
            "--rc-server-read-timeout", "8760h", "--rc-server-write-timeout", "8760h",
            // The responses contain the errors, and each file already has its own digest.
            "--log-level", "CRITICAL", "--ignore-checksum",
            // An object that is encrypted again has the same size but different content.
            "--ignore-times",
            // By default, rclone sends a request per object, for a time that the uploader chose.
            "--use-server-modtime",
            // A size that the remote claims must not reserve space on the local disk.
            "--multi-thread-streams", "0", "--local-no-preallocate",
        ]
        var variables = ["RCLONE_RC_PASS=\(password)"]
        for name in ["PATH", "HOME", "SSH_AUTH_SOCK"] + settings.identityVariables {
            if let value = getenv(name) { variables.append("\(name)=\(String(cString: value))") }
        }
        let direct = settings.identityVariables.isEmpty ? [] : WorkloadIdentity.metadataHosts
        variables += EgressPolicy.childEnvironment(bypassing: direct)
        variables += ["GOMAXPROCS=4", "GOMEMLIMIT=\(ListingLimits.rcloneBytesMax / 2)"]
        var files: [Int32] = []
        defer { for file in files { close(file) } }
        variables += try settings.environment(files: &files)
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
            let probe = try? send(process, "rc/noop", [:])
            if probe?.status == 200 { return process }
            if let report = exitReport.withLock({ $0 }) {
                throw StorageError(
                    message: "rclone \(report); check that rclone is installed "
                        + "(`apt-get install rclone`) and that the service may run it"
                )
            }
            usleep(20_000)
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
            for line in buffer[..<count].split(separator: UInt8(ascii: "\n")) {
                printNotice(String(decoding: line, as: UTF8.self))
            }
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
