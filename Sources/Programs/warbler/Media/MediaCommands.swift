import AdminProtocol
import ArgumentParser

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
