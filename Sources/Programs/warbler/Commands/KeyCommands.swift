import AdminProtocol
import ArgumentParser

/// The `warbler keys` command group.
struct KeysCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys",
        abstract: "Show, rotate and destroy the keys that encrypt data at rest.",
        discussion: """
            Warbler encrypts stored data twice. A data key, which is separate for each node, \
            encrypts the database files. In addition, each room and each user has a content key \
            that encrypts their data. Content keys are stored encrypted with the cluster's wrap \
            key, which changes after every erasure. Data keys and wrap keys are stored in key ring \
            files, which the node's root key encrypts. Each version of the data key or the wrap \
            key has a number, which is called its epoch.

            These keys are unrelated to the end-to-end encryption keys of Matrix clients.
            """,
        subcommands: [KeysStatus.self, KeysRotate.self, KeysShredRoom.self]
    )
}

struct KeysStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the versions of the data key, the wrap key and the server keys.",
        discussion: """
            The output shows when each epoch was created, how many files each data key encrypts, \
            and when the next automatic rotation is due. "Erasure" is in progress while some node \
            can still recover a destroyed content key from its disk; the output lists the IDs of \
            those nodes. The command never prints a key.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.keysStatus)) }
}

struct KeysRotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Rotate this node's data key without downtime.",
        discussion: """
            New database files are encrypted with the new key. Existing files keep their old key \
            until the database rewrites them in the background (compaction). Each node also \
            rotates its data key automatically, at the interval set by `keys.rotation_days`.

            With --cluster, the command adds a generation of the server keys instead. All nodes then \
            use it for new content. No user is signed out, and recovery files stay valid. With \
            --compromised, it also signs out all users, pauses all integrations and reissues the \
            recovery file. See `warbler guide Incidents#respond-to-a-stolen-node`.
            """
    )

    @Flag(help: "Rotate the server keys, which all nodes share.") var cluster = false
    @Flag(help: "With --cluster: stop trusting the old keys, because an attacker may have them.")
    var compromised = false
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @Flag(
        help:
            "Rotate this node's root key. Without --new-key, generate a key and replace the key file."
    )
    var root = false
    @Option(
        help: ArgumentHelp(
            "With --root: the new key, which you then install in the key provider. Specify - to "
                + "read it from standard input.",
            valueName: "file"
        )
    )
    var newKey: String?
    @Flag(help: "Print a new join secret, which you then install on every seed.")
    var joinSecret = false
    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func validate() throws {
        guard cluster || !compromised else {
            throw ValidationError("--compromised requires --cluster.")
        }
        guard root || newKey == nil else { throw ValidationError("--new-key requires --root.") }
        guard [cluster, root, joinSecret].count(where: { $0 }) <= 1 else {
            throw ValidationError("Specify only one of --cluster, --root and --join-secret.")
        }
    }

    func run() throws {
        if root { return node.show(try RootKeyRotation(node: node).run(newKey: newKey)) }
        if joinSecret {
            let response = try node.call(\.keysRotateJoinSecret)
            guard !node.json else { return node.show(response) }
            Terminal.note("Store this secret in `cluster.join_secret_file` on every node.\n")
            return Terminal.show(response.joinSecret)
        }
        guard cluster else { return node.show(try node.call(\.keysRotate)) }
        if compromised, !yes {
            try Terminal.confirm(
                "Replace the server keys, sign out all users and pause all integrations?",
                cancelled: "Cancelled. No key was replaced."
            )
        }
        node.show(try node.call(\.keysRotateCluster, .init(compromised: compromised)))
        if compromised { try recovery.reissue(for: node) }
    }
}

struct KeysShredRoom: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shred-room",
        abstract: "Permanently erase a room's messages by destroying its content key.",
        discussion: """
            This operation, also called crypto-shredding, cannot be undone on this server. The \
            server can no longer decrypt the room's messages. All members leave the room, and its \
            invitations, aliases and directory entry are removed. The command also deletes each \
            file that its uploader posted in the room, unless another room uses the file. If \
            another room has end-to-end encrypted messages, the files are quarantined instead. \
            The result lists the remaining files, which `warbler media purge` can delete. \
            Stickers, user avatars and files in end-to-end encrypted messages \
            are not deleted. Backup targets keep the key for 7 days. Existing snapshots, stopped \
            backups and copies that clients have already downloaded are not affected.

            The command waits for up to 60 seconds. The result "unrecoverable" means that the key \
            cannot be recovered from any node's disk. The result "destroyed" means that the key is \
            no longer in use, but the listed nodes still have to erase it from their disks. Follow \
            their progress with `warbler keys status`.
            """
    )

    @Argument(help: .room) var room: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes {
            try Terminal.confirm(
                "Permanently erase all messages in \(room)?",
                cancelled: "Cancelled. The room was not erased."
            )
        }
        node.show(try node.call(\.keysShredRoom, .init(roomID: room)))
    }
}
