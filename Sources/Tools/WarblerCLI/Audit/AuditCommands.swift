import AdminProtocol
import ArgumentParser
import AuditLog
import AuditTrail

struct AuditCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Reads the record of logins and privileged acts, and proves that nobody bent it.",
        discussion:
            "Reading it is recorded, too. Specs/Explanation/AuditLogAndPrivacy.md says what it holds, and for how long.",
        subcommands: [
            AuditList.self, AuditShow.self, AuditStatus.self, AuditExport.self, AuditVerify.self,
        ]
    )
}

/// Where lines are read.
struct RecordOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Read this export, and ask no server.", valueName: "folder"))
    var export: String?
    @OptionGroup var node: NodeOptions

    func call(
        _ command: String,
        _ arguments: AdminValue,
        offline: (ExportFolder) throws -> AdminValue
    ) throws -> AdminValue {
        guard let export else { return try node.call(command, arguments) }
        return try withRecordFiles { try offline(try ExportFolder(export)) }
    }
}

struct AuditList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the newest lines, oldest first."
    )

    @Option(
        help: ArgumentHelp("Only what this person did, approved, or underwent.", valueName: "name")
    )
    var who: String?
    @Option(help: "Only these, such as login, user, or user.lock.") var action: String?
    @Option(help: ArgumentHelp("From this day or moment on, in UTC.", valueName: "time"))
    var since: String?
    @Option(help: ArgumentHelp("Up to that one.", valueName: "time")) var until: String?
    @Option(help: ArgumentHelp("Only lines before this one.", valueName: "line")) var before: Int64?
    @Option(help: "How many at most.") var count: Int64 = 50
    @OptionGroup var record: RecordOptions

    func run() throws {
        func text(_ given: String?) -> AdminValue { given.map { .string($0) } ?? .null }
        let arguments: AdminValue = [
            "who": text(who), "action": text(action), "since": text(since), "until": text(until),
            "before": before.map { .integer($0) } ?? .null, "count": .integer(count),
        ]
        let answer = try record.call("audit.list", arguments) {
            try LineSearch(arguments).run(in: $0.checkpoint.size, read: $0.lines)
        }
        guard !record.node.json else { return record.node.show(answer) }
        record.node.show(.array((answer["lines"]?.array ?? []).map(Self.row)))
        if let line = answer["more_before"]?.integer {
            Terminal.note("Further back: --before \(line)\n")
        }
    }

    private static func row(_ line: AdminValue) -> AdminValue {
        let columns = ["number", "time", "action", "outcome", "actor", "address", "subject"]
        let rest = (line.object ?? []).filter { !columns.contains($0.name) && $0.name != "node" }
        return .object(
            columns.map { .init($0, line[$0] ?? .null) }
                + [.init("details", .string(Report.oneLine(.object(rest))))]
        )
    }
}

struct AuditShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Shows all of one line."
    )

    @Argument(help: "Its number.") var line: Int64
    @OptionGroup var record: RecordOptions

    func run() throws {
        let answer = try record.call("audit.show", ["line": .integer(line)]) {
            try LineSearch.line(line, in: $0.checkpoint.size, read: $0.lines)
        }
        record.node.show(answer)
    }
}

struct AuditStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Says how long the record is, and how far syslog has it.",
        discussion: "Exit status 2 where the syslog receiver does not get it."
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let answer = try node.call("audit.status")
        node.show(answer)
        if answer["syslog"]?["trouble"]?.string != nil { throw Outcome.damaged }
    }
}

/// Says what went wrong with an export or a witness.
func withRecordFiles<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let said as ExitCode { throw said } catch {
        guard let failure = error as? AdminFailure else {
            throw Outcome.fail("\(error)", Outcome.refused)
        }
        throw Outcome.fail(
            "\(failure.message) [\(failure.code)]",
            failure == .bent(failure.message) ? Outcome.damaged : Outcome.refused
        )
    }
}
