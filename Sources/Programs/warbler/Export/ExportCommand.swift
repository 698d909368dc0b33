import AdminProtocol
import ArgumentParser
import BackupFormat
import MatrixModel
import Platform
import Primitives

/// The `warbler export` command.
struct ExportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write the server, a room or a user's data to an unencrypted archive.",
        discussion: """
            The command reads a file from `warbler snapshot export`, and needs no running node. It \
            omits passwords, sessions, and content that was erased, expired or redacted before the \
            snapshot. See `warbler guide ImportAndExport#export-data`.
            """
    )

    @Option(help: ArgumentHelp("The snapshot file to read.", valueName: "file"))
    var from: String
    @OptionGroup var recovery: RecoveryOption
    @Option(help: ArgumentHelp("The archive to create. It must not exist.", valueName: "file"))
    var output: String
    @Option(help: "Export only the room with this ID or alias.")
    var room: String?
    @Option(help: "Export only the data that this user owns or may see.")
    var user: String?
    @Option(
        help: ArgumentHelp(
            "The directory for a temporary, encrypted copy of all data in the snapshot.",
            valueName: "directory"
        )
    )
    var workDir = "/var/tmp"
    @Flag(help: "Print the result as JSON.") var json = false

    func validate() throws {
        guard let room else { return }
        guard user == nil else { throw ValidationError("Specify either --room or --user.") }
        guard RoomReference(room) != nil else {
            throw ValidationError("--room must be a room ID or an alias such as #team:example.org.")
        }
    }

    func run() throws {
        let key = try recovery.readExisting()
        do {
            let reader = try SnapshotReader(from, with: key.credentials)
            try export(reader.manifest)
        } catch {
            throw Outcome.fail("Nothing was exported from \(from): \(error)", Outcome.refused)
        }
    }

    private func export(_ manifest: SnapshotManifest) throws {
        let subject = user.map { $0.hasPrefix("@") ? $0 : "@\($0):\(manifest.serverName)" } ?? room
        let server = try DrillServer(in: fullPath(workDir))
        defer { server.remove() }
        let draft = try FileDraft(new: fullPath(output))
        let time = manifest.clock.wallTime
        let age = Report.duration(milliseconds: max(WallTime.now, time).milliseconds(since: time))
        Terminal.note(
            """
            Warning: the snapshot is \(age) old (\(readableUTC(time))). The archive includes content \
            that has been erased, expired or redacted since then.
            Warning: the archive is plaintext. Erasure and retention do not reach it.

            """
        )
        let records = try server.export(
            subject ?? "server",
            from: from,
            with: recovery.path,
            to: draft.descriptor
        )
        let size = try draft.size()
        try draft.publish()
        let result: JSONValue = [
            "file": .string(output), "size_bytes": .integer(Int64(size)),
            "timestamp": .integer(Int64(time.milliseconds)), "records": records,
        ]
        Terminal.show(json ? result.json(indented: true) : Report.text(result))
    }
}
