import AdminProtocol
import ArgumentParser
import AuditLog
import AuditTrail
import MatrixModel

/// The options that select the source of audit entries: a server or an export.
struct AuditSourceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Read from a directory created by `warbler audit export` instead of from a server. The \
            command first verifies the export, and exits with status 2 if it was modified.
            """,
            valueName: "directory"
        )
    )
    var export: String?
    @OptionGroup var trusted: VerificationKeyOption
    @OptionGroup var node: NodeOptions

    func validate() throws {
        if trusted.key != nil, export == nil { throw ValidationError("--key requires --export.") }
    }

    func call<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ request: Request,
        offline: (AuditExportDirectory) throws -> Response
    ) throws -> Response {
        guard let export else { return try node.call(key, request) }
        return try withAuditFiles {
            let directory = try AuditExportDirectory(export)
            try directory.requireIntegrity(signedBy: try trusted.parsed())
            if trusted.key == nil {
                Terminal.note(
                    "The export matches its own key. Pass --key to check who signed it.\n"
                )
            }
            return try offline(directory)
        }
    }
}

/// The option that names the key by which an export must be signed.
struct VerificationKeyOption: ParsableArguments {
    @Option(
        help: """
            Require that the export is signed by this verification key, or by the key in this \
            file. `warbler audit status` prints the server's key.
            """
    )
    var key: String?

    func parsed() throws -> CheckpointKey? { try key.map { try CheckpointKey(textOrFile: $0) } }
}

struct AuditList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the most recent audit entries that match the filters.",
        discussion: """
            The entries are printed in chronological order. If older entries remain to be \
            searched, the command prints the --before value for the next page. Personal data is \
            shown as (erased) if its retention period has ended or its user was erased. It is \
            shown as (encrypted) if you read an export that was created without \
            --include-identities.
            """
    )

    @Option(
        help: ArgumentHelp(
            """
            Show only entries in which this user performed the action, approved it or was affected \
            by it. Accepts a user name, a full user ID or a Unix user name.
            """,
            valueName: "name"
        )
    )
    var user: String?
    @Option(
        help:
            "Show only this action (such as login or user.lock) or group of actions (such as user)."
    ) var action: String?
    @Option(
        help: ArgumentHelp(
            """
            Show only entries at or after this UTC date or time, such as 2026-12-24 or '2026-12-24 \
            17:30'.
            """,
            valueName: "time"
        )
    )
    var since: String?
    @Option(
        help: ArgumentHelp("Show only entries before this UTC date or time.", valueName: "time")
    ) var until: String?
    @Option(
        help: ArgumentHelp(
            "Show only entries with a number lower than this one.",
            valueName: "number"
        )
    ) var before: Int64?
    @Option(help: "The maximum number of entries to show, from 1 to 10000.") var count: Int64 = 50
    @OptionGroup var record: AuditSourceOptions

    func run() throws {
        let request = AuditListRequest(
            user: user,
            action: action,
            since: since,
            until: until,
            before: before,
            count: count
        )
        let response = try record.call(\.auditList, request) {
            try AuditQuery(request).run(in: $0.indexes, read: $0.auditEntries)
        }
        guard !record.node.json else { return record.node.show(response) }
        record.node.show(response.entries.map(Self.row))
        if let entry = response.nextBefore {
            Terminal.note("To search older entries, add --before \(entry)\n")
        }
    }

    private static func row(_ response: AuditEntryResponse) -> JSONValue {
        let entry = JSONValue(encoding: response)
        let columns = ["number", "time", "action", "outcome", "actor", "address", "subject"]
        let rest = (entry.members ?? []).filter { !columns.contains($0.key) && $0.key != "node" }
        return .object(
            columns.map { .init($0, entry[$0] ?? .null) }
                + [.init("details", .string(Report.oneLine(.object(rest))))]
        )
    }
}

struct AuditShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show all fields of one audit entry."
    )

    @Argument(help: "The entry number, as shown by `warbler audit list`.") var number: Int64
    @OptionGroup var record: AuditSourceOptions

    func run() throws {
        let response = try record.call(\.auditShow, .init(entry: number)) {
            try AuditQuery.entry(number, in: $0.indexes, read: $0.auditEntries)
        }
        record.node.show(response)
    }
}

struct AuditStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the size of the audit log and the state of syslog forwarding.",
        discussion: """
            The command exits with status 2 if entries cannot be delivered to the syslog \
            receiver.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.auditStatus)
        node.show(response)
        if response.syslog?.error != nil { throw Outcome.checkFailed }
    }
}

/// Runs `body`, prints any error from an export or a witness, and converts the error to an exit
/// status.
func withAuditFiles<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let exitCode as ExitCode { throw exitCode } catch {
        guard let failure = error as? AdminFailure else {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        throw Outcome.fail(
            "\(failure.message) [\(failure.code)]",
            failure == .inconsistentAuditLog(failure.message)
                ? Outcome.checkFailed : Outcome.refused
        )
    }
}
