import AdminProtocol
import Configuration
import Glibc
import Observability
import Platform
import Primitives

/// Starts, observes and stops the server, as a systemd service or as a detached process.
extension Installation {
    static let unitOverride = "/etc/systemd/system/warbler.service.d/setup.conf"

    var canUseSystemd: Bool { isSystemWide && exists("/run/systemd/system") }

    var usesSystemd: Bool {
        canUseSystemd
            && (exists(Programs.copiedUnit) || exists("/lib/systemd/system/warbler.service"))
    }

    /// Returns a message if the sandbox of the service hides a path.
    func visibilityProblem(of path: String) -> String? {
        guard canUseSystemd else { return nil }
        let hidden = ["/home/", "/root/", "/tmp/", "/var/tmp/"].first(where: path.hasPrefix)
        return hidden.map { "The service cannot see \($0). Move \(path) elsewhere." }
    }

    /// The process ID of the server, or nil if it is not running.
    var runningProcess: pid_t? {
        guard usesSystemd else { return detachedProcess }
        let text = try? runTool(["systemctl", "show", "--property=MainPID", "--value", "warbler"])
        return text.flatMap { pid_t($0.filter(\.isNumber)) }.flatMap { $0 > 0 ? $0 : nil }
    }

    private var detachedProcess: pid_t? {
        // The ID in the file may belong to another process by now.
        guard let id = pid_t(readText(pidFile).filter(\.isNumber)),
            readText("/proc/\(id)/cmdline").split(separator: "\0").contains(configurationFile[...])
        else { return nil }
        return id
    }

    /// Starts the server, unless it already runs with the current configuration.
    func startOrRestart(_ configuration: Configuration, quietly: Bool = false) throws {
        func say(_ text: String) { if !quietly { Terminal.show(text) } }
        let daemon = Programs.directory(for: self) + "/warblerd"
        if usesSystemd {
            try allowWrites(to: configuration.data.directory)
            try installKeyUnit(for: configuration)
            try runTool(["systemctl", "enable", "warbler"])
        }
        if runningProcess != nil {
            guard modificationTime(configurationFile) > configuration.startTime else {
                return say("The server is up to date, so no restart is needed.")
            }
            say("Stopping Warbler to apply the changes.")
        }
        try stop()
        say("Starting Warbler.")
        guard usesSystemd else { return try startDetached(daemon, configuration) }
        guard (try? runTool(["systemctl", "start", "warbler"])) != nil else { throw startFailure() }
    }

    /// Lets the unit write to a data directory other than the default.
    private func allowWrites(to data: String) throws {
        let text = data == defaultData ? "" : "[Service]\nReadWritePaths=\"\(data)\"\n"
        try writeUnit(text, to: Self.unitOverride)
    }

    private func startDetached(_ daemon: String, _ configuration: Configuration) throws {
        if configuration.adminSocketPath == defaultSocket {
            try createDirectory(parent(of: configuration.adminSocketPath), for: .writing)
        }
        // After a log rotation, the server creates the new file.
        if isDefault { try createDirectory(parent(of: logFile), for: .writing) }
        try createDirectories(parent(of: pidFile))
        let log = try openForAppending(logFile)
        defer { close(log) }
        if isRoot, let user = ServiceUser.current { fchown(log, user.id, user.group) }
        // Started by root, `warblerd` switches to the owner of the data directory.
        let child = try Subprocess(
            ["setsid", "env", "--chdir=/", daemon, "--config", configurationFile],
            input: .null,
            output: .descriptor(log),
            error: .descriptor(log)
        )
        try writeFile("\(child.id)\n", to: pidFile, mode: 0o600)
        // A process has no command line during `exec`, so wait until the last one is over.
        while !child.hasExited(), Self.status(configuration) == nil { usleep(50_000) }
    }

    private static func status(_ configuration: Configuration) -> StatusResponse? {
        try? configuration.call(\.status, NoArguments())
    }

    /// Waits until the server is ready, and reports its progress. A long log takes minutes to replay.
    func waitUntilReady(_ configuration: Configuration) throws {
        let start = MonotonicTime.now
        var nextReport: UInt64 = 10
        // A process has no command line while it executes itself again, as it does in a recovery.
        let process = runningProcess
        while true {
            let status = Self.status(configuration)
            if status?.ready == true { return }
            guard status != nil || process.map(hasExited) == false || runningProcess != nil else {
                throw startFailure()
            }
            let seconds = MonotonicTime.now.milliseconds(since: start) / 1_000
            guard seconds < 1_800 else {
                throw SetupError(
                    "The server is running but is not ready after 30 minutes. Read its log with "
                        + "`\(setupCommand) --logs`."
                )
            }
            if seconds >= nextReport {
                nextReport += 10
                let reason = status?.hint ?? status?.reasons.joined(separator: ", ") ?? "starting"
                Terminal.show("  not ready after \(seconds) s: \(reason)")
            }
            usleep(100_000)
        }
    }

    /// Returns an error with the end of the log and the remedy for its last error code.
    private func startFailure() -> SetupError {
        if usesSystemd { _ = try? runTool(["journalctl", "--sync"]) }
        let lines = ((try? lastLogLines()) ?? "").split(separator: "\n")
        // A warning never stops the server, so its remedy would mislead.
        let words = lines.filter { !$0.contains(" warning ") }.joined(separator: " ").split {
            !$0.isLetter && !$0.isNumber && $0 != "-"
        }
        let entry = words.reversed().lazy.compactMap { ErrorCatalogue.entry(for: String($0)) }.first
        return SetupError(
            "The server failed to start. Its log ends with:\n\n"
                + lines.map { "    \($0)\n" }.joined()
                + (entry.map { "\n\($0.code): \($0.remedy)\n" } ?? "")
                + "\nFor more of the log, run `\(setupCommand) --logs`.",
            code: entry?.code
        )
    }

    /// Stops the server, and kills it after a minute. Acknowledged writes are already durable.
    func stop() throws {
        if usesSystemd { try runTool(["systemctl", "stop", "warbler"]) }
        if let id = detachedProcess {
            guard kill(id, SIGTERM) == 0 else { throw SetupError(cannot: "stop process \(id)") }
            let deadline = MonotonicTime.now.adding(milliseconds: 60_000)
            while !hasExited(id) {
                if MonotonicTime.now > deadline { kill(id, SIGKILL) }
                usleep(50_000)
            }
        }
        unlink(pidFile)
    }

    /// Returns whether a process has released its ports and its lock, which is the case once only
    /// the zombie of its main thread remains.
    private func hasExited(_ id: pid_t) -> Bool {
        let status = readText("/proc/\(id)/status")
        return status.isEmpty || status.contains("State:\tZ") && status.contains("Threads:\t1\n")
    }

    private func journalCommand(lines: Int) -> [String] {
        ["journalctl", "--unit=warbler", "--no-pager", "--output=cat", "--lines=\(lines)"]
    }

    private func lastLogLines() throws -> String {
        if usesSystemd { return try runTool(journalCommand(lines: 10)) }
        var tail = try FileTail(logFile)
        return try tail.readLines().suffix(10).joined(separator: "\n")
    }

    /// Shows the end of the log. On a terminal, it follows the log until the process is stopped.
    func showLog() throws {
        guard usesSystemd else {
            var tail = try FileTail(logFile)
            for line in try tail.readLines().suffix(100) { Terminal.show(line) }
            while isatty(STDOUT_FILENO) == 1 {
                usleep(200_000)
                for line in try tail.readLines() { Terminal.show(line) }
            }
            return
        }
        let follow = isatty(STDOUT_FILENO) == 1 ? ["--follow"] : []
        let command = journalCommand(lines: 100) + follow
        _ = withCStrings(command) { execvp(command[0], $0) }
        throw SetupError(cannot: "run \(command[0])")
    }
}

extension Configuration {
    /// The time at which the running node started, which is when it created its admin socket.
    var startTime: (Int, Int) { modificationTime(adminSocketPath) }

    /// Sends a command to the admin socket of the node that has this configuration.
    func call<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request
    ) throws -> Response {
        do throws(AdminClient.Problem) {
            let result = try AdminClient(socketPath: adminSocketPath).call(
                AdminRequest(key, request)
            )
            if let response = try? result.decode(Response.self, isReply: true) { return response }
        } catch .refused(let failure) {
            throw SetupError(failure.message, code: failure.errorCode)
        } catch {}
        throw SetupError("The node at \(adminSocketPath) did not respond. Check its log.")
    }
}
