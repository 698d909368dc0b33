import AdminProtocol
import Glibc
import MatrixModel
import Platform

/// A client that runs one command on a stopped node by starting `warblerd` from the directory of
/// this executable.
///
/// `warblerd` prints the same lines as the admin socket would send. It refuses the command if
/// another process is using the data directory.
struct OfflineNode {
    let configurationFile: String

    func call(
        _ request: AdminRequest,
        progress: (JSONValue) -> Void
    ) throws(AdminClient.Problem) -> JSONValue {
        let arguments = [
            Self.daemonPath, "--config", configurationFile, "--offline", request.command,
            "--arguments", request.arguments.json(),
        ]
        // Otherwise `warblerd` would also print a refusal to the shared standard error.
        setenv("WARBLER_REPLY_ONLY", "1", 1)
        // `nohup` and a shell's background jobs must protect the daemon as well as this process.
        let signals = [SIGHUP, SIGINT, SIGQUIT]
        guard let (child, output) = try? Subprocess.startPiped(arguments, preservedSignals: signals)
        else { throw .interrupted("cannot start \(Self.daemonPath)") }
        guard let stream = fdopen(output, "r") else {
            close(output)
            throw .interrupted("cannot read the output of warblerd")
        }
        defer { fclose(stream) }
        let response = read(stream, progress)
        _ = child.wait()
        switch response {
        case .result(let value): return value
        case .failure(let failure): throw .refused(failure)
        default: throw .interrupted("warblerd exited without a result (see its message above)")
        }
    }

    private func read(
        _ stream: UnsafeMutablePointer<FILE>,
        _ progress: (JSONValue) -> Void
    ) -> AdminReply? {
        var line: UnsafeMutablePointer<CChar>?
        var capacity = 0
        defer { free(line) }
        while true {
            let count = getline(&line, &capacity, stream)
            guard count > 0, let line else { return nil }
            let bytes = UnsafeRawBufferPointer(start: line, count: count)
            switch try? AdminReply(line: Array(bytes)) {
            case .progress(let value): progress(value)
            case let reply?: return reply
            case nil: continue
            }
        }
    }

    /// The path of `warblerd` in the directory of this executable.
    static var daemonPath: String {
        var buffer = [UInt8](repeating: 0, count: 4_096)
        let count = buffer.withUnsafeMutableBytes {
            readlink(
                "/proc/self/exe",
                $0.baseAddress!.assumingMemoryBound(to: CChar.self),
                $0.count
            )
        }
        guard count > 0 else { return "warblerd" }
        let path = String(decoding: buffer[..<count], as: UTF8.self)
        let directory = path.prefix(through: path.lastIndex(of: "/") ?? path.startIndex)
        return directory + "warblerd"
    }
}
