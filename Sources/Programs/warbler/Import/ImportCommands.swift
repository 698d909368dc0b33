import AdminProtocol
import ArchiveFormat
import ArgumentParser
import Glibc
import MatrixModel
import Platform
import Primitives

/// The `warbler import` command group.
struct ImportCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import Synapse, Slack, Mattermost or an archive into a new server.",
        discussion: """
            Run this command on a new single node that has no accounts. Start with --check. During \
            the import, the server answers clients with status 503 and sends nothing. A failed \
            import cannot be resumed, and needs a new server. The source is never changed.

            See `warbler guide ImportAndExport#import-from-synapse`, \
            `warbler guide ImportAndExport#import-from-slack` and \
            `warbler guide ImportAndExport#import-from-mattermost`.
            """,
        subcommands: [
            ImportConverted<SynapseOptions>.self, ImportConverted<SlackOptions>.self,
            ImportConverted<MattermostOptions>.self, ImportArchive.self,
        ]
    )
}

struct ImportArchive: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        abstract: "Import an archive from `warbler export` or from a converter."
    )

    @Option(help: ArgumentHelp("The archive.", valueName: "file")) var from: String
    @OptionGroup var loader: LoaderOptions

    func validate() throws { try loader.checkUsage() }

    func run() throws {
        try reportingFileErrors {
            let file = try OpenFile(from, O_RDONLY)
            try loader.load(outputOf: ["cat"], input: .descriptor(file.descriptor))
            _ = consume file
        }
    }
}

/// A subcommand that pipes `warbler-convert` into the node, so that no plaintext copy is written.
struct ImportConverted<Source: ConverterOptions>: ParsableCommand {
    static var configuration: CommandConfiguration { Source.command }

    @OptionGroup var source: Source
    @Option(
        help: ArgumentHelp(
            "Only write an unencrypted archive to this new file. No server is needed.",
            valueName: "file"
        )
    )
    var output: String?
    @Option(help: ArgumentHelp("With --output: the name of the target server.", valueName: "name"))
    var serverName: String?
    @OptionGroup var loader: LoaderOptions

    func validate() throws {
        try require(output != nil || serverName == nil, "--server-name requires --output.")
        try require(output == nil || !loader.check, "--check cannot be used with --output.")
        if output == nil { try loader.checkUsage() }
    }

    func run() throws {
        let program = Files.parent(of: OfflineNode.daemonPath) + "/warbler-convert"
        guard access(program, X_OK) == 0 else {
            throw Outcome.fail(
                "\(program) is missing. Install the package warbler-import. In a source checkout, see "
                    + "`warbler guide Install#install-from-source`.",
                Outcome.refused
            )
        }
        var arguments = [program, Source.command.commandName ?? ""] + source.arguments
        if loader.check || loader.rehearsal { arguments.append("--trial") }
        try reportingFileErrors {
            if let output {
                try write(to: output, with: arguments)
            } else {
                try load(with: arguments)
            }
        }
    }

    private func write(to path: String, with arguments: [String]) throws {
        let draft = try FileDraft(new: fullPath(path))
        let name = serverName.map { ["--server-name", $0] } ?? []
        try checkSuccess(Subprocess(arguments + name, output: .descriptor(draft.descriptor)).wait())
        try draft.publish()
        Terminal.note(
            "Wrote \(path). The archive is not encrypted, so delete it after the import.\n"
        )
    }

    private func load(with arguments: [String]) throws {
        guard let name = try loader.node.call(\.status).node?.serverName,
            let partitions = try loader.node.call(\.settingsShow).settings.first(where: {
                $0.name == "partitions.count"
            })
        else {
            throw Outcome.fail("The node is still starting. Try again later.", Outcome.refused)
        }
        try loader.load(
            outputOf: arguments + ["--server-name", name, "--partitions", partitions.value]
        )
    }

    private func checkSuccess(_ status: Subprocess.ExitStatus) throws {
        guard status == .exited(0) else {
            throw Outcome.fail("The converter \(status). No archive was written.", Outcome.refused)
        }
    }
}

/// The options that all imports share, with the function that sends an archive to the node.
struct LoaderOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The imported user who becomes the first owner. A check needs none.",
            valueName: "name"
        )
    )
    var owner: String?
    @Flag(
        help:
            "Change nothing. Report the counts, the expected time and disk space, and what users will notice."
    )
    var check = false
    @Flag(help: "Omit pushers and email addresses, so that the server sends nothing to users.")
    var rehearsal = false
    @Option(
        help: ArgumentHelp(
            "The file that lists every omitted or changed record. The default is import-report.jsonl, or none for a check.",
            valueName: "file"
        )
    )
    var report: String?
    @OptionGroup var node: NodeOptions

    func checkUsage() throws {
        try require(check || owner != nil, "Name the first owner with --owner, or use --check.")
        try require(node.login() == nil, "An import needs a local node. Pass --config or --socket.")
    }

    /// Loads or checks the archive that a program writes, and prints the result.
    ///
    /// The program ends with this process, so an interrupted command does not complete the import.
    func load(outputOf program: [String], input: Subprocess.Stream = .inherited) throws {
        // An import of several hours must survive the loss of its terminal.
        signal(SIGHUP, SIG_IGN)
        let (writer, archive) = try Subprocess.startPiped(
            program,
            input: input,
            preservedSignals: [SIGHUP],
            diesWithThread: true
        )
        defer { close(archive) }
        try load(from: archive) { problem in
            writer.send(SIGTERM)
            // If the converter has failed, its own message is more useful than a truncated archive.
            guard case .exited(1...) = writer.wait(), case .refused(let failure) = problem,
                failure.errorCode == .importRefused
            else { return }
            throw Outcome.fail("The conversion failed. Nothing was changed.", Outcome.refused)
        }
        // A file can have more padding than the node reads.
        writer.send(SIGTERM)
        writer.wait()
    }

    /// - Parameter willFail: Runs before a failure is printed.
    private func load(from archive: Int32, willFail: (AdminClient.Problem) throws -> Void) throws {
        let (socket, path) = (
            try node.socketPath(), report ?? (check ? nil : "import-report.jsonl")
        )
        var draft: FileDraft?
        if let path { draft = try FileDraft(fullPath(path)) }
        var request = AdminRequest(
            \.archiveImport,
            ImportRequest(owner: owner, check: check, rehearsal: rehearsal)
        )
        request.passedFile = archive
        let progress = ProgressLine(isShown: !node.json)
        var writeFailure: (any Error)?
        let result: JSONValue
        do throws(AdminClient.Problem) {
            defer { progress.end() }
            result = try AdminClient(socketPath: socket).call(request) { value in
                guard let note = value["note"] else { return progress.show(value) }
                do { try draft?.append(note.serialized() + [0x0A]) } catch { writeFailure = error }
            }
        } catch {
            try willFail(error)
            throw node.outcome(of: error, at: socket)
        }
        show(result)
        if let writeFailure { throw writeFailure }
        if let draft = draft.take(), let path {
            try draft.publish()
            if !node.json { Terminal.note("Every note is listed in \(path).\n") }
        }
    }

    private func show(_ result: JSONValue) {
        guard !node.json else { return node.show(result) }
        var counts = result
        counts["notes"] = .none
        node.show(counts)
        for (effect, title) in [
            ("omitted", "Omitted"), ("changed", "Changed"), ("notice", "Notices"),
        ] {
            let notes = (result["notes"]?.elements ?? []).filter { $0["effect"]?.string == effect }
            if !notes.isEmpty { Terminal.show("\n\(title):") }
            for note in notes {
                let count = note["count"]?.integer ?? 1
                let text =
                    Report.text(note["reason"] ?? "")
                    + (count == 1 && effect == "notice" ? "" : " (\(count))")
                Terminal.show("  * " + Report.wrapped(text, width: 94).joined(separator: "\n    "))
            }
        }
        let outcome =
            if check {
                "The check passed. Nothing was changed."
            } else if rehearsal {
                "The rehearsal is complete. Do not connect existing sessions to this copy."
            } else {
                "The import is complete, and the server accepts clients."
            }
        Terminal.show("\n" + outcome)
    }
}

private func reportingFileErrors(_ body: () throws -> Void) throws {
    do { try body() } catch let failure as SystemFailure {
        throw Outcome.fail(
            "Cannot use a file: \(failure). Check its path and permissions.",
            Outcome.refused
        )
    }
}
