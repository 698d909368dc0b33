import AdminProtocol
import ArgumentParser
import Configuration
import Glibc
import MatrixModel
import Platform
import Primitives

/// The options that select the node to connect to and the output format, with the functions that
/// send commands.
struct NodeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The admin socket of a local node. Overrides $WARBLER_SOCKET and --config.",
            valueName: "path"
        )
    )
    var socket: String?

    @Option(
        help: ArgumentHelp(
            "The configuration file of a local node. Overrides $WARBLER_CONFIG. If --socket or "
                + "$WARBLER_SOCKET is set, the command connects to that socket instead.",
            valueName: "file"
        )
    )
    var config: String?

    @Flag(help: "Print the result as JSON, with unformatted sizes and times.")
    var json = false

    /// The configuration file that was specified, or else the first readable file in a default
    /// location.
    var configurationFile: String? {
        if let file = config ?? environmentValue("WARBLER_CONFIG") { return file }
        var candidates: [String] = []
        if let directory = environmentValue("XDG_CONFIG_HOME") {
            candidates.append("\(directory)/warbler/warbler.yaml")
        }
        if let home = environmentValue("HOME") {
            candidates.append("\(home)/.config/warbler/warbler.yaml")
        }
        let systemFile = "/etc/warbler/warbler.yaml"
        candidates.insert(systemFile, at: geteuid() == 0 ? 0 : candidates.count)
        return candidates.first { access($0, R_OK) == 0 }
    }

    func socketPath() throws -> String {
        if let path = socket ?? environmentValue("WARBLER_SOCKET") { return path }
        guard let file = configurationFile else {
            throw Outcome.fail(
                "Cannot find a node to connect to. Pass --socket PATH or --config FILE for a local "
                    + "node, or run `warbler login SERVER` for a remote server.",
                Outcome.usage
            )
        }
        return try Self.socketPath(in: file)
    }

    private static func socketPath(in file: String) throws -> String {
        do {
            return try Configuration.load(file: file, environment: environment())
                .adminSocketPath
        } catch {
            throw Outcome.fail(
                "The configuration file \(file) is invalid:\n\(error)",
                Outcome.configuration
            )
        }
    }

    /// Returns the selected node for a command on its data directory, or nil if its configuration
    /// file is unknown or belongs to another node than the selected socket.
    func offlineNode() throws -> OfflineNode? {
        // The socket of a stopped node does not exist, so only its directory can be resolved.
        func resolved(_ path: String) -> String {
            resolvedPath(Files.parent(of: path)).map { "\($0)/\(Files.name(of: path))" } ?? path
        }
        guard let file = configurationFile,
            try resolved(Self.socketPath(in: file)) == resolved(socketPath())
        else { return nil }
        return OfflineNode(configurationFile: file)
    }

    /// The environment variables that select a local node.
    static let variables = ["WARBLER_SOCKET", "WARBLER_CONFIG"]

    /// Returns the remote login that commands use, or nil if they go to a local node. The first
    /// call prints the remote server's address to standard error.
    func login() throws -> RemoteLogin? {
        guard socket == nil, config == nil,
            Self.variables.allSatisfy({ environmentValue($0) == nil })
        else { return nil }
        return try Self.chosen.get()
    }

    /// The saved login. It is read once, so that a login in another terminal cannot redirect the
    /// rest of this command.
    private static let chosen = Result<RemoteLogin?, any Error> {
        let login = try RemoteLogin.current()
        if let login { Terminal.note("Using \(login.server.address) as \(login.user).\n") }
        return login
    }

    /// Sends a command to the node and waits for its response.
    ///
    /// - Parameter passedFile: The descriptor of an open file that a local node reads or writes.
    func call<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request,
        passedFile: Int32? = nil
    ) throws -> Response {
        var request = AdminRequest(key, request)
        request.passedFile = passedFile
        return try Self.decode(send(request))
    }

    func call<Response>(_ key: CommandKey<NoArguments, Response>) throws -> Response {
        try call(key, NoArguments())
    }

    /// The result of a command that the caller may repeat.
    enum Attempt<Response> {
        case response(Response)
        case refused(AdminFailure)
        case unreachable(String)
    }

    /// Sends a command like `call`, but returns a refusal or a lost connection without printing it.
    /// A local node that is silent for `attemptSeconds` counts as unreachable.
    func attempt<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ arguments: Request
    ) throws -> Attempt<Response> {
        let request = AdminRequest(key, arguments)
        let result: JSONValue
        if let login = try login() {
            do throws(RemoteServer.Problem) {
                result = try login.server.call(request, token: login.token) { _ in }
            } catch {
                switch error {
                case .refused(let failure): return .refused(failure)
                case .unreachable(let reason), .interrupted(let reason): return .unreachable(reason)
                }
            }
        } else {
            let path = try socketPath()
            let client = AdminClient(socketPath: path, timeoutSeconds: Self.attemptSeconds)
            do throws(AdminClient.Problem) { result = try client.call(request) } catch {
                switch error {
                case .refused(let failure): return .refused(failure)
                case .interrupted(let reason): return .unreachable(reason)
                case .unreachable(let cause):
                    // Waiting does not help a user who may not open the socket.
                    if cause.number == EACCES { throw outcome(of: error, at: path) }
                    return .unreachable(cause.description)
                }
            }
        }
        return .response(try Self.decode(result))
    }

    private static var attemptSeconds: Int { 20 }

    private static func decode<Response: Decodable>(_ result: JSONValue) throws -> Response {
        guard let response = try? result.decode(Response.self, isReply: true) else {
            throw Outcome.incompleteResponse("the node sent a malformed response")
        }
        return response
    }

    private func send(_ request: AdminRequest) throws -> JSONValue {
        if let login = try login() {
            // Update the witness before the export starts. If the witness were ahead of the export,
            // the export would appear truncated.
            if request.matches(\.auditExport) {
                if request.flag("sign") { login.updateWitness() }
                return try call(request, by: login)
            }
            let response = try call(request, by: login)
            // Update the witness afterwards, so that it includes the audit entry of this command.
            login.updateWitness()
            return response
        }
        let path = try socketPath()
        let progress = ProgressLine(isShown: !json)
        do throws(AdminClient.Problem) {
            let result = try AdminClient(socketPath: path).call(request) { progress.show($0) }
            progress.end()
            return result
        } catch {
            progress.end()
            throw outcome(of: error, at: path)
        }
    }

    private func call(_ request: AdminRequest, by login: RemoteLogin) throws -> JSONValue {
        let progress = ProgressLine(isShown: !json)
        do throws(RemoteServer.Problem) {
            defer { progress.end() }
            return try login.server.call(request, token: login.token) { progress.show($0) }
        } catch { throw login.server.outcome(of: error, json: json) }
    }

    /// Waits until a restarting node is ready. The replay of its log has no time limit, but the
    /// wait fails if the node does not respond for `startSeconds`.
    func awaitStart() throws {
        let path = try socketPath()
        let progress = ProgressLine(isShown: !json)
        defer { progress.end() }
        // At first, the previous process may still be running.
        var isGone = false
        let begunAt = Int64(WallTime.now.milliseconds)
        var silentSince = WallTime.now
        while WallTime.now < silentSince.adding(milliseconds: Self.startSeconds * 1_000) {
            usleep(200_000)
            do throws(AdminClient.Problem) {
                let request = AdminRequest(\.status, NoArguments())
                let response = try AdminClient(socketPath: path).call(request)
                let status = try? response.decode(StatusResponse.self, isReply: true)
                silentSince = WallTime.now
                if status?.ready == true {
                    // A node in a surviving region is ready before the restart too, and the
                    // restart can fit between two requests.
                    if isGone || (status?.node?.startedAt ?? 0) > begunAt { return }
                    continue
                }
                isGone = true
                if let replay = status?.replay { progress.show(JSONValue(encoding: replay)) }
            } catch { isGone = true }
        }
        throw Outcome.fail(
            "The node has not responded for \(Self.startSeconds) seconds. Check its server log, and "
                + "start it if it is not running.",
            Outcome.unreachable
        )
    }

    private static var startSeconds: UInt64 { 60 }

    /// Sends a command like `call`. If no node is running, runs `warblerd` on the data directory
    /// instead.
    func callOrRunOffline<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request
    ) throws -> Response {
        try Self.decode(sendOrRunOffline(AdminRequest(key, request)))
    }

    private func sendOrRunOffline(_ request: AdminRequest) throws -> JSONValue {
        guard try login() == nil else { return try send(request) }
        let path = try socketPath()
        let progress = ProgressLine(isShown: !json)
        defer { progress.end() }
        do throws(AdminClient.Problem) {
            return try AdminClient(socketPath: path).call(request) { progress.show($0) }
        } catch .unreachable(let error) {
            guard let offline = try offlineNode() else {
                throw outcome(of: .unreachable(error), at: path)
            }
            Terminal.note("No node is listening on \(path). Opening its data directory directly.\n")
            do throws(AdminClient.Problem) {
                return try offline.call(request) { progress.show($0) }
            } catch {
                throw outcome(of: error, at: path)
            }
        } catch {
            throw outcome(of: error, at: path)
        }
    }

    func outcome(of problem: AdminClient.Problem, at path: String) -> ExitCode {
        switch problem {
        case .unreachable(let error):
            let hint =
                error.number == EACCES
                ? "Run this command as root or as the user that runs the node."
                : "Check that the node is running."
            return Outcome.fail("The node is unreachable: \(error). \(hint)", Outcome.unreachable)
        case .interrupted(let reason): return Outcome.incompleteResponse(reason)
        case .refused(let failure): return Outcome.refusal(failure, json: json)
        }
    }

    /// Prints a response as JSON or as human-readable text.
    func show(_ value: JSONValue) {
        Terminal.show(json ? value.json(indented: true) : Report.text(value))
    }

    func show(_ response: some Encodable) { show(JSONValue(encoding: response)) }

    /// Prints the response and, unless the output is JSON, `note` on standard error.
    func show(_ response: some Encodable, note: String?) {
        show(response)
        if !json, let note { Terminal.note(note + "\n") }
    }

    /// Prints the response, and whether the command has run or waits for approval.
    func show<Response>(_ response: Approvable<Response>, ifCompleted note: String) {
        switch response {
        case .completed: show(response, note: note)
        case .pending: show(response, note: "Nothing has changed yet. The command needs approval.")
        }
    }

    /// Prints the whole response as JSON, or only `part` as human-readable text.
    func show(_ response: some Encodable, asText part: some Encodable) {
        if json { show(response) } else { show(part) }
    }
}

/// A progress display: one line that is overwritten on a terminal, or one line per second elsewhere.
final class ProgressLine {
    private let isShown: Bool
    private var width = 0
    /// The earliest time for the next line, in monotonic milliseconds.
    private var nextLine = MonotonicTime.zero

    init(isShown: Bool) { self.isShown = isShown }

    func show(_ value: JSONValue) {
        guard isShown else { return }
        let text = Report.oneLine(value)
        if Terminal.hasErrorTerminal {
            let blank = String(repeating: " ", count: max(0, width - text.count))
            Terminal.note("\r\(text)\(blank)")
            width = text.count
        } else if MonotonicTime.now >= nextLine {
            nextLine = MonotonicTime.now.adding(milliseconds: 1_000)
            Terminal.note(text + "\n")
        }
    }

    func end() {
        if width > 0 { Terminal.note("\n") }
        width = 0
    }
}

func environmentValue(_ name: String) -> String? {
    guard let value = getenv(name) else { return nil }
    let text = String(cString: value)
    return text.isEmpty ? nil : text
}

/// Returns all environment variables of this process.
func environment() -> [String: String] {
    var result: [String: String] = [:]
    var entry = environ
    while let line = entry.pointee {
        let text = String(cString: line)
        if let equals = text.firstIndex(of: "=") {
            result[String(text[..<equals])] = String(text[text.index(after: equals)...])
        }
        entry += 1
    }
    return result
}
