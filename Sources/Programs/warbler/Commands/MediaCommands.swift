import AdminProtocol
import ArgumentParser

/// The `warbler media` command group.
struct MediaCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "media",
        abstract: "List, quarantine and delete uploaded files, and choose their storage.",
        discussion: """
            A file is identified by its Matrix content URI, mxc://SERVER/ID. In end-to-end \
            encrypted rooms, clients encrypt the contents and names of files, so the server \
            cannot read them.
            """,
        subcommands: [
            MediaList.self, MediaQuarantine.self, MediaRelease.self, MediaPurge.self,
            MediaStoreCommands.self,
        ]
    )
}

struct MediaList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the files that a user uploaded.",
        discussion: """
            The command lists only the first 1000 files, in the order of their IDs, and cannot \
            list further files. `warbler media purge --user` also deletes the files that are not \
            listed.

            After `warbler login`, a URI is abbreviated and ends with "...", unless another user \
            has reported a message with the file. You can quarantine, release and purge a file by \
            its abbreviated URI, but you cannot download it.
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var user: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.mediaList, .init(name: user))
        node.show(response, asText: response.files)
    }
}

struct MediaQuarantine: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quarantine",
        abstract: "Block downloads of a file without deleting it."
    )

    @Argument(help: "The content URI of the file: mxc://SERVER/ID.") var uri: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.mediaQuarantine, .init(uri: uri))) }
}

struct MediaRelease: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release",
        abstract: "Allow downloads of a quarantined file again."
    )

    @Argument(help: "The content URI of the file: mxc://SERVER/ID.") var uri: String
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.mediaQuarantine, .init(uri: uri, release: true)))
    }
}

struct MediaPurge: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "purge",
        abstract: "Permanently delete one file, or all files of a user.",
        discussion: """
            The command deletes the files from all nodes and the media store. \
            Active backup targets keep them for 7 \
            more days, during which a restore with --restore-keys-as-of can bring them back. \
            Existing snapshots and stopped backups keep their copies. After `warbler login`, the \
            command needs two-person approval. Quarantine a file to block it immediately.
            """
    )

    @Argument(help: "The content URI of the file: mxc://SERVER/ID.") var uri: String?
    @Option(help: "Delete all files that this user uploaded, instead of one file.") var user:
        String?
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func validate() throws {
        guard (uri == nil) != (user == nil) else {
            throw ValidationError("Specify either a content URI or --user, but not both.")
        }
    }

    func run() throws {
        if !yes {
            try Terminal.confirm(
                "Permanently delete \(uri ?? "all files of \(user ?? "")")?",
                cancelled: "Cancelled. No file was deleted."
            )
        }
        node.show(try node.call(\.mediaPurge, .init(name: user, uri: uri)))
    }
}
