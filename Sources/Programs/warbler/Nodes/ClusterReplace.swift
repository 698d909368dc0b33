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
            removes that node. Run the command on a node that stays.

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
        let status = try node.call(\.clusterStatus, ClusterStatusRequest(quick: true))
        let joined = status.members.first { $0.name == new }
        let named = status.nodes.filter { $0.name == old || "\($0.id)" == old }
        if joined != nil, let removed = named.first, named.allSatisfy({ $0.state == "removed" }) {
            return node.show(NodeChangeResponse(name: removed.name, removed: true))
        }
        let leaving = try node.call(\.clusterShow, .init(name: old))
        try check(leaving, joined, contacted: status.reportedBy)
        if !yes {
            try Terminal.confirm(
                "Permanently remove node \(Report.text(.string(leaving.name))) (ID \(leaving.id), "
                    + "\(Report.text(.string(leaving.state)))) once \(new) has taken over?",
                cancelled: "Cancelled. The node was not replaced."
            )
        }
        if joined == nil {
            let token = try node.call(\.clusterAdd, .init(name: new, address: nil))
            if node.json { node.show(token) } else { ClusterAdd.showInstructions(token) }
        }
        try wait(for: "node \(new) to start") { _, successor in successor.up }
        if status.placement?.homeRegion != nil {
            try wait(for: "the setting cluster.region on \(new)") { _, successor in
                successor.region != nil
            }
        }
        _ = try node.call(\.clusterDrain, .init(name: "\(leaving.id)"))
        try wait(for: "node \(new) to copy all data and take the votes") { members, successor in
            let votes = members.first { $0.id == leaving.id }?.voterCount ?? 0
            // One of three nodes keeps its votes until its removal.
            let hasMoved = votes == 0 || members.count == 3 && successor.voterCount == votes
            return hasMoved && successor.up
        }
        node.show(try node.call(\.clusterRemove, NodeRemoveRequest(name: "\(leaving.id)")))
    }

    /// Throws if the command would not be a replacement, or could not report its result.
    private func check(_ leaving: NodeResponse, _ joined: NodeResponse?, contacted: String) throws {
        try require(leaving.name != new, "The new node needs another name than the old node.")
        let isLocal = try node.login() == nil
        try require(!isLocal || leaving.name != contacted, "Run the command on a node that stays.")
        let sharesVotes = leaving.voterCount > 0 && joined?.voterCount == leaving.voterCount
        try require(
            !sharesVotes || leaving.state == "draining",
            "Node \(new) is a voter already. To shrink the cluster, run `warbler cluster remove`."
        )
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
            let members = try node.call(\.clusterStatus, ClusterStatusRequest(quick: nil)).members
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
