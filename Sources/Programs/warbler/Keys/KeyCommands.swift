import AdminProtocol
import ArgumentParser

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
