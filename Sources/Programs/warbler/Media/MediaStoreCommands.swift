import AdminProtocol
import ArgumentParser
import Configuration

/// The `warbler media store` command group.
struct MediaStoreCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Keep uploaded files in object storage instead of on every node.",
        discussion: """
            The files stay encrypted, and each node keeps the recently used ones in a cache. A \
            media store is not a backup. See `warbler guide Disk#use-a-media-store`.
            """,
        subcommands: [
            MediaStoreAdd.self, MediaStoreShow.self, MediaStoreRepair.self, MediaStoreRemove.self,
        ]
    )
}

struct MediaStoreAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add a media store, and move the uploaded files to it in the background.",
        discussion: """
            Create an rclone remote first with `rclone config`. A directory must be mounted at the \
            same path on every node. Repeat the command with the same target to update the rclone \
            credentials, change the cache size or cancel a removal.
            """
    )

    @Argument(help: "An unused location: an rclone remote as NAME:PATH, or a directory.")
    var target: String
    @Option(
        help: ArgumentHelp(
            "The size of each node's cache. A new store has 10GiB.",
            valueName: "size"
        ),
        transform: {
            if let bytes = ByteCount.parse($0) { return Int64(bytes) }
            throw ValidationError("Specify a size such as 500MiB or 20GiB.")
        }
    )
    var cache: Int64?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let (name, access) = try resolveTarget(target, of: "media store")
        node.showChange(
            try node.call(\.mediaStoreAdd, .init(target: name, access: access, cacheBytes: cache))
        )
    }
}

struct MediaStoreShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the health of the media store and the progress of moving files.",
        discussion: """
            Pending files are still kept on every node. Damaged files are missing or corrupt in the \
            store. A node without values has sent no recent report.

            Exits with status 2 if a node reports an error or a file is damaged.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let status = try node.call(\.mediaStoreStatus)
        node.showStore(status)
        if !status.healthy { throw Outcome.checkFailed }
    }
}

struct MediaStoreRepair: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair",
        abstract: "Replace missing and corrupt objects in the media store from the backups.",
        discussion: """
            The command also refills a bucket that has been emptied. It needs no recovery file. \
            Exits with status 2 if a file could not be repaired.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.mediaStoreRepair)
        node.show(response)
        guard response.lostFiles > 0 else { return }
        Terminal.note("Some files were not repaired. See `warbler guide Disk#use-a-media-store`.\n")
        throw Outcome.checkFailed
    }
}

struct MediaStoreRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Move all files back to the nodes, and then empty and remove the media store.",
        discussion: """
            Every node must be running and have space for all files. The files move in the \
            background, and `warbler media store status` shows the progress.
            """
    )

    @Flag(
        help:
            "Give up a lost store or a stalled removal. Files that no node has become unavailable."
    )
    var force = false
    @Flag(help: "Do not ask for confirmation of --force.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if force, !yes {
            try Terminal.confirm(
                "Give up the files that are only in the media store?",
                cancelled: "Cancelled. The media store is unchanged."
            )
        }
        let status = try node.call(\.mediaStoreRemove, .init(force: force))
        guard force else { return node.showChange(status) }
        node.show(
            status,
            asText: "The cluster has given up its media store. Do not delete the store, because it "
                + "may hold the only copies of some files."
        )
    }
}

extension NodeOptions {
    /// Prints a summary, because the nodes have not yet reported on the changed store.
    fileprivate func showChange(_ status: MediaStoreStatus) {
        guard let target = status.target else { return showStore(status) }
        let state =
            status.state == .active
            ? "active, with a cache of \(Report.size(status.cacheLimitBytes)) on each node"
            : "being removed. Keep all nodes running"
        show(
            status,
            asText: [
                "The media store \(target) is \(state).",
                "Follow the progress with `warbler media store status`.",
            ]
        )
    }

    fileprivate func showStore(_ status: MediaStoreStatus) {
        guard status.state == .absent else { return show(status) }
        show(status, asText: "The cluster has no media store. New files stay on the nodes.")
    }
}
