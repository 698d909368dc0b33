import AdminProtocol
import ArgumentParser
import Configuration
import Doctor
import Glibc
import MatrixModel
import Observability
import Platform
import Primitives

/// The `warbler doctor` command.
struct DoctorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check the host, keys, TLS, authentication policy, replication and backups.",
        discussion: """
            The command changes nothing on the server. Run it on each node, because many checks \
            examine one machine. If the local node is not running, the command runs the checks \
            that need only its files, and reports the others as skipped. \
            `warbler guide Checks` lists the checks.

            For a node that is not running, the command cannot see the settings that the service \
            receives only from its environment or from --set. Without a quorum, run the command on \
            a node, because a remote command needs a quorum to verify your role.

            With --advisories, the command runs no other check and contacts no node. It compares \
            the software bill of materials (SBOM) with the security advisories in the file. See \
            `warbler guide Monitor#check-advisories`.

            The exit status follows the convention of monitoring plugins:
              0  There are no findings.
              1  There are warnings.
              2  There are critical findings.
              3  The result is unknown: the command failed, or it found nothing but
                 had to skip a check.
            """
    )

    @OptionGroup var node: NodeOptions

    @Option(
        help: ArgumentHelp(
            "Leave out a check whose risk you accept. You can repeat this option.",
            valueName: "id"
        )
    )
    var ignore: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            Also write a support bundle, which contains no secrets or personal data. The bundle is \
            a JSON file with the results, the status and the settings, and is not sent anywhere.
            """,
            valueName: "file"
        )
    )
    var bundle: String?

    @Flag(help: "Also list the checks that passed or do not apply.")
    var all = false

    @Option(help: ArgumentHelp("Compare the SBOM with these OSV advisories.", valueName: "file"))
    var advisories: String?

    @Option(
        help: ArgumentHelp(
            "The CycloneDX SBOM for --advisories. The default is \(Self.installedSBOM).",
            valueName: "file"
        )
    )
    var sbom: String?

    private static let installedSBOM = "/usr/share/warbler/sbom/warbler.cdx.json"
    private static let documentBytesMax = 64 << 20

    func validate() throws {
        try require(sbom == nil || advisories != nil, "--sbom requires --advisories.")
        try require(
            bundle == nil || advisories == nil,
            "--bundle cannot be used with --advisories."
        )
    }

    func run() throws {
        let status: DoctorResponse.Status
        do { status = try advisories.map(compare) ?? check() } catch {
            // An exit code means that the cause has been printed already.
            if !(error is ExitCode) { Terminal.printError("\(error)") }
            status = .unknown
        }
        switch status {
        case .ok: return
        case .warning: throw ExitCode(1)
        case .critical: throw ExitCode(2)
        case .unknown: throw ExitCode(3)
        }
    }

    private func check() throws -> DoctorResponse.Status {
        if let unknown = ignore.first(where: { !DoctorCheck.ids.contains($0) }) {
            throw Outcome.fail(
                "There is no check \(unknown). Run `warbler doctor --all` to list the checks.",
                Outcome.usage
            )
        }
        let stopped = try stoppedNode()
        let complete = try stopped?.report ?? node.call(\.doctor)
        let report = withoutIgnored(complete)
        if node.json { node.show(report) } else { Terminal.show(text(of: report)) }
        if let bundle {
            try writeFile(bundleText(complete, stopped), to: bundle, mode: 0o600)
            Terminal.note("Wrote the support bundle \(bundle).\n")
        }
        return report.status
    }

    private func compare(advisories path: String) throws -> DoctorResponse.Status {
        let check = try read(sbom ?? Self.installedSBOM, option: "--sbom", AdvisoryCheck.init)
        let report = withoutIgnored(try read(path, option: "--advisories", check.report))
        if node.json { node.show(report) } else { Terminal.show(text(of: report)) }
        return report.status
    }

    /// Reads a JSON file and passes it to `use`. Every error names the file.
    private func read<Value>(
        _ path: String,
        option: String,
        _ use: (JSONValue) throws -> Value
    ) throws -> Value {
        let reason: String
        do {
            let size = fileSize(path)
            if size > Self.documentBytesMax {
                reason = "the file is too large"
            } else if size > 0, let bytes = try readSmallFile(path, limit: size) {
                return try use(JSONValue(adminText: bytes, isReply: true))
            } else {
                reason = "the file does not exist, is empty or is a pipe"
            }
        } catch { reason = "\(error)" }
        throw Outcome.fail(
            "Cannot use \(path): \(reason). Specify a JSON file of at most "
                + "\(Self.documentBytesMax >> 20) MiB with \(option). See "
                + "`warbler guide Monitor#check-advisories`.",
            Outcome.refused
        )
    }

    /// The results and the settings of a local node that cannot be asked.
    private typealias StoppedNode = (report: DoctorResponse, settings: Configuration?)

    /// Runs the checks in this process if no local node is listening. Otherwise, returns nil.
    private func stoppedNode() throws -> StoppedNode? {
        guard try node.login() == nil else { return nil }
        func load(strictly: Bool) -> Result<Configuration, ConfigurationErrors>? {
            node.configurationFile.map { file in
                Result { () throws(ConfigurationErrors) in
                    try .load(
                        file: file,
                        environment: environment(),
                        rejectsTestingSettings: strictly
                    )
                }
            }
        }
        let loaded = load(strictly: true)
        // Test-only settings prevent the next start, but not the other checks.
        let settings = (try? loaded?.get()) ?? (try? load(strictly: false)?.get())
        let path = node.socket ?? environmentValue("WARBLER_SOCKET") ?? settings?.adminSocketPath
        guard path != nil || loaded != nil else { return nil }
        if let path, !isAbandoned(socket: path) { return nil }
        let missing = NotRun.skipped(
            loaded == nil
                ? "No configuration file was found. Pass --config FILE."
                : "The configuration is invalid."
        )
        var snapshot = DoctorSnapshot(
            configuration: settings.map { .success($0) } ?? .failure(missing),
            next: loaded.map { .success($0) } ?? .failure(missing),
            nodeState: path == nil
                ? "The admin socket is unknown. Pass --socket PATH." : "The node is not running."
        )
        if let path { snapshot.nodeProblems = .success(["No node is listening on \(path)."]) }
        return (DoctorCheck.report(on: snapshot), settings)
    }

    /// Returns whether it is certain that no process listens on a socket.
    private func isAbandoned(socket path: String) -> Bool {
        do throws(SocketError) {
            _ = try UnixSocket.connect(to: path)
            return false
        } catch { return error.number == ENOENT || error.number == ECONNREFUSED }
    }

    private func withoutIgnored(_ report: DoctorResponse) -> DoctorResponse {
        let problems =
            report.findings.map { ($0.id, $0.title) } + report.skipped.map { ($0.id, $0.title) }
        let ignored = problems.filter { ignore.contains($0.0) }.map {
            DoctorResponse.Skipped(id: $0.0, title: $0.1, reason: "Left out with --ignore.")
        }
        return DoctorResponse(
            node: report.node,
            findings: report.findings.filter { !ignore.contains($0.id) },
            skipped: report.skipped.filter { !ignore.contains($0.id) },
            notApplicable: report.notApplicable + ignored,
            passed: report.passed
        )
    }

    // MARK: Text output

    /// Returns the report as text. The first line is a summary, which monitoring systems display.
    private func text(of report: DoctorResponse) -> String {
        let critical = report.findings.count { $0.severity == .critical }
        let warnings = report.findings.count - critical
        var lines = [
            report.status.rawValue.uppercased() + (report.node.map { " on \($0)" } ?? "")
                + ": \(critical) critical, \(warnings) warning\(warnings == 1 ? "" : "s"), "
                + "\(report.passed.count) passed, \(report.skipped.count) skipped, "
                + "\(report.notApplicable.count) not applicable"
        ]
        for finding in report.findings {
            lines += ["", "[\(finding.severity.rawValue)] \(finding.id)"]
            lines += paragraph("  Expected: ", finding.title + ".")
            lines += paragraph("  Found:    ", finding.evidence)
            lines += paragraph("  Fix:      ", finding.fix)
        }
        lines += byReason(report.skipped, label: "skipped")
        // A comparison with advisories always shows which components it does not cover.
        if all || advisories != nil {
            lines += byReason(report.notApplicable, label: "not applicable")
        }
        if all {
            lines += [""] + report.passed.map { "[passed] \($0.id): \($0.title)." }
        }
        // A server must not be able to send control characters to the terminal.
        return lines.map { Report.oneLine(.string($0)) }.joined(separator: "\n")
    }

    private func byReason(_ checks: [DoctorResponse.Skipped], label: String) -> [String] {
        Dictionary(grouping: checks, by: \.reason).sorted { $0.key < $1.key }
            .flatMap { reason, checks -> [String] in
                ["", "[\(label)] \(reason)"]
                    + paragraph("  ", checks.map(\.id).joined(separator: ", "))
            }
    }

    /// Wraps a text at 80 columns, and indents it by the width of its label.
    private func paragraph(_ label: String, _ text: String) -> [String] {
        let indent = String(repeating: " ", count: label.count)
        return Report.wrapped(text, width: 80 - label.count).enumerated().map { index, line in
            (index == 0 ? label : indent) + line
        }
    }

    // MARK: Support bundle

    private func bundleText(_ report: DoctorResponse, _ stopped: StoppedNode?) -> String {
        var settings = stopped?.settings?.auditedSettings.map { (name: $0.key, value: $0.value) }
        var (status, cluster) = (JSONValue.null, JSONValue.null)
        if stopped == nil {
            // A node that is starting refuses some commands, and their sections stay null.
            settings = (try? node.call(\.settingsShow))?.settings.map { ($0.name, $0.value) }
            status = (try? node.call(\.status)).map { JSONValue(encoding: $0) } ?? .null
            cluster =
                (try? node.call(\.clusterStatus, ClusterStatusRequest()))
                .map { JSONValue(encoding: $0) } ?? .null
        }
        let contents: JSONValue = [
            "format": .integer(SupportBundle.version),
            "created_at": .integer(Int64(WallTime.now.milliseconds)),
            "cli_version": .string(BuildInfo.versionLine(of: "warbler")),
            "checks": SupportBundle.filtered(checks: report),
            "status": SupportBundle.filtered(status: status),
            "cluster": SupportBundle.filtered(status: cluster),
            "settings": settings.map { SupportBundle.filtered(settings: $0) } ?? .null,
        ]
        return contents.json(indented: true) + "\n"
    }
}
