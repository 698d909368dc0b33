import AdminProtocol
import ArgumentParser
import Backups
import Encryption
import Primitives
import Threads

struct SnapshotCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Writes everything into one encrypted file, and checks such a file.",
        discussion: """
            Only the recovery key opens a snapshot. It is made with the first one, and no server keeps it: \
            keep its file apart from the snapshots, and on paper.

            To restore, on an empty machine: Deploy/run --restore RECOVERY-FILE --from SNAPSHOT
            """,
        subcommands: [SnapshotExport.self, SnapshotCheck.self]
    )
}

struct SnapshotExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Writes all that the cluster holds into one file, while people go on talking.",
        discussion: "Where the recovery file is not there yet, it is made: keep it."
    )

    @Argument(help: "The file to write; the node writes it.") var file: String
    @Option(
        help: ArgumentHelp("An earlier moment, in UTC, instead of this one.", valueName: "time")
    )
    var to: String?
    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func run() throws {
        let recipient: RecoveryRecipient
        do { recipient = try recovery.readOrMake(for: node).key.recipient } catch let code
            as ExitCode
        {
            throw code
        } catch { throw Outcome.fail("\(error)", Outcome.refused) }
        var arguments: [AdminValue.Member] = [
            .init("file", .string(fullPath(file))),
            .init("recipient", .string(hexadecimal(recipient.bytes))),
        ]
        if let to { arguments.append(.init("to", .string(to))) }
        node.show(try node.call("snapshot.export", .object(arguments)))
    }
}

struct SnapshotCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Reads a snapshot through, and says what it is of. No node is needed."
    )

    @Argument(help: "The snapshot.") var file: String
    @OptionGroup var recovery: RecoveryOption
    @Flag(help: "Print the answer as JSON.") var json = false

    func run() throws {
        let key = try recovery.readKnown()
        try checkBackup(at: file, json: json) {
            var reader = try SnapshotReader(file, with: key.opener)
            return try readThrough(&reader)
        }
    }
}

/// Reads all of it, and keeps nothing.
func readThrough<Source: RestoreSource & ~Copyable>(_ source: inout Source) throws -> AdminValue {
    var records = 0
    while let item = try source.next() {
        if case .records(_, let entries) = item { records += entries.count }
    }
    if let trouble = source.recordTrouble { throw ArchiveError.damaged(trouble) }
    return [
        "server_name": .string(source.manifest.serverName),
        "moment": .string(utc(milliseconds: source.manifest.clock.milliseconds)),
        "records": .integer(Int64(records)),
        "whole": .bool(true),
    ]
}

func checkBackup(at place: String, json: Bool, _ body: () throws -> AdminValue) throws {
    let result: AdminValue
    do { result = try body() } catch {
        throw Outcome.fail("\(place): \(error)", Outcome.damaged)
    }
    Terminal.show(json ? result.json(indented: true) : Report.text(result))
}
