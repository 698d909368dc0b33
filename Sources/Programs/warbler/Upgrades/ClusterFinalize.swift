import AdminProtocol
import ArgumentParser

struct ClusterFinalize: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize",
        abstract:
            "Finalize an upgrade, which enables new features and ends the option to roll back.",
        discussion: """
            Until an upgrade is finalized, the nodes write only formats that the previous release \
            can read, so you can roll back by starting that release again. This command raises the \
            feature level of the cluster. Afterwards, the previous release refuses to start, and \
            the only way back is to restore a backup.

            All nodes must be running the new release, and `warbler backup status` must report at \
            least one healthy target. It is safe to repeat the command.

            The cluster finalizes an upgrade by itself after all nodes have been healthy on the \
            new release for 24 hours, unless `cluster.auto_finalize` is false on any node.
            """
    )

    @Flag(help: "Finalize even if no backup is up to date.") var withoutBackup = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let request = FinalizeRequest(withoutBackup: withoutBackup ? true : nil)
        let response = try node.call(\.clusterFinalize, request)
        guard !node.json else { return node.show(response) }
        Terminal.show("\(response.message) The feature level is \(response.featureLevel).")
    }
}
