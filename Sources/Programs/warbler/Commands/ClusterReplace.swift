import AdminProtocol
import ArgumentParser
import Glibc
import MatrixModel

/// The `warbler cluster replace` command. It keeps no state: each step reads the cluster's status,
/// so a repeated command continues where the previous one stopped.
struct ClusterReplace: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Replace a failed or a working node with a new node.",
        discussion: """
            The command prints the command to run on the new machine, and waits until that \
            machine has joined and copied all data. It then moves the votes of the old node, and \
            removes that node. The number of voters never falls.

            The copy can take hours. If the command is interrupted, repeat it. If the new node \
            has not joined yet, it then needs the new join token. See \
            `warbler guide Nodes#replace-a-failed-node`.
            """
    )

    @Argument(help: "The name or numeric ID of the node to replace.") var old: String
    @Argument(help: "The name of the new node, which may have joined already.") var new: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let members = try currentMembers()
        let leaving = try node.call(\.clusterShow, .init(name: old))
        try require(leaving.name != new, "The new node needs another name than the old node.")
        if !yes {
            try Terminal.confirm(
                "Permanently remove node \(Report.text(.string(leaving.name))) (ID \(leaving.id), "
                    + "\(Report.text(.string(leaving.state)))) once \(new) has taken over?",
                cancelled: "Cancelled. The node was not replaced."
            )
        }
        if !members.contains(where: { $0.name == new }) {
            let token = try node.call(\.clusterAdd, .init(name: new, address: nil))
            if node.json { node.show(token) } else { ClusterAdd.showInstructions(token) }
        }
        // Under a placement policy, only a node with a region can take the votes.
        try wait(for: "the start of \(new)") { _, successor in
            successor.up && (leaving.region == nil || successor.region != nil)
        }
        _ = try node.call(\.clusterDrain, .init(name: "\(leaving.id)"))
        try wait(for: "\(new) to copy all data and take the votes") { members, successor in
            let votes = members.first { $0.id == leaving.id }?.voterCount ?? 0
            // One of three nodes keeps its votes until its removal.
            let hasMoved = votes == 0 || members.count == 3 && successor.voterCount == votes
            return hasMoved && successor.up
        }
        node.show(try node.call(\.clusterRemove, NodeRemoveRequest(name: "\(leaving.id)")))
    }

    private func currentMembers() throws -> [NodeResponse] {
        try node.call(\.clusterStatus, ClusterStatusRequest(quick: nil)).nodes
            .filter { $0.state != "removed" }
    }

    /// Shows the progress of the new node until `isDone` holds.
    private func wait(
        for event: String,
        until isDone: (_ members: [NodeResponse], _ successor: NodeResponse) -> Bool
    ) throws {
        let progress = ProgressLine(isShown: !node.json)
        defer { progress.end() }
        var shown: JSONValue?
        while true {
            let members = try currentMembers()
            var line: JSONValue = ["waiting_for": .string(event)]
            if let successor = members.first(where: { $0.name == new }) {
                if isDone(members, successor) { return }
                line["lag_entries"] = successor.lagEntries
                line["files_missing"] = successor.filesMissing
                line["voter_count"] = .integer(successor.voterCount)
            }
            if line != shown { progress.show(line) }
            shown = line
            sleep(1)
        }
    }
}
