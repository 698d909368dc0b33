import AdminProtocol
import ArgumentParser
import AuditLog
import AuditTrail

struct AuditExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract:
            "Writes the whole record into a folder, to be verified and read without a server.",
        discussion: """
            Keep its file `checkpoint` where no administrator of the server can write: with it, any later \
            export proves that all up to here is as it was.
            """
    )

    @Argument(help: "A new or empty folder on this machine.") var folder: String
    @Flag(help: "With what opens names and addresses. No erasure reaches such an export.")
    var withNames = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let progress = ProgressLine(isShown: !node.json)
        let export = try withRecordFiles {
            defer { progress.end() }
            return try ExportFolder(writing: folder) { index, isFirst in
                let arguments = RecordPage.arguments(index, isFirst, withNames: withNames)
                return try RecordPage(try node.call("audit.export", arguments))
            } progress: { lines, all in
                if lines < all { progress.show(["lines": .string("\(lines) of \(all)")]) }
            }
        }
        node.show([
            "lines": .integer(Int64(export.checkpoint.size)),
            "checkpoint": .string(folder + "/checkpoint"), "key": .string(export.key.description),
        ])
    }
}

struct AuditVerify: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Holds an export against what was kept elsewhere. Asks no server.",
        discussion: """
            Whoever has a server's keys can make a whole record anew. So an export proves something only \
            against a checkpoint from before, and up to there. Exit status 2 where it is not as it was.
            """
    )

    @Argument(help: "As `warbler audit export` wrote it.") var folder: String
    @Option(help: ArgumentHelp("A checkpoint that somebody kept. Repeatable.", valueName: "file"))
    var checkpoint: [String] = []
    @Option(
        help: ArgumentHelp(
            "A witness, as `warbler login` names it: the first line that differs is named.",
            valueName: "folder"
        )
    )
    var witness: String?
    @Flag(help: "Print the answer as JSON.") var json = false

    func run() throws {
        let verdict = try withRecordFiles(verify)
        let unproven: String? =
            verdict.proven >= verdict.lines
            ? nil
            : "lines \(verdict.proven + 1) to \(verdict.lines): "
                + (checkpoint.isEmpty && witness == nil
                    ? "nobody can prove them without a --checkpoint or a --witness from before"
                    : "nobody can prove what came after the last checkpoint that was kept and fits")
        let answer: AdminValue = [
            "lines": .integer(Int64(verdict.lines)),
            "proven_up_to": .integer(Int64(verdict.proven)),
            "unproven": unproven.map { .string($0) } ?? .null,
            "problems": .array(verdict.problems.map { .string($0) }),
        ]
        Terminal.show(json ? answer.json(indented: true) : Report.text(answer))
        guard verdict.problems.isEmpty else { throw Outcome.damaged }
    }

    private func verify() throws -> ExportCheck.Verdict {
        let kept = try checkpoint.map { file in
            guard let found = try Checkpoint(file: file) else {
                throw AdminFailure.badArgument("there is no checkpoint in \(file)")
            }
            return found
        }
        let witness = witness.map { Witness(in: $0) }
        if let witness, try witness.checkpoint() == nil {
            throw AdminFailure.badArgument("there is no witness in \(witness.folder)")
        }
        let progress = ProgressLine(isShown: !json)
        defer { progress.end() }
        return try ExportFolder(folder).verify(against: kept, witness: witness) { lines in
            if lines.isMultiple(of: 1 << 19) { progress.show(["lines": .integer(Int64(lines))]) }
        }
    }
}

extension RecordPage {
    static func arguments(_ index: UInt64, _ isFirst: Bool, withNames: Bool = false) -> AdminValue {
        ["from": .integer(Int64(index)), "sign": .bool(isFirst), "names": .bool(withNames)]
    }
}
