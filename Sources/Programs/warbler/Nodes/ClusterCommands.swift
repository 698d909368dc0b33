import AdminProtocol
import ArgumentParser
import MatrixModel

struct ClusterStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the quorum and the state of each node.",
        discussion: """
            The command reports the cluster as the contacted node sees it, and also works without \
            a quorum.

            "Failure tolerance" is the number of additional nodes that can fail before a partition \
            loses its quorum. "Audit log" shows whether the nodes' copies of the audit log are \
            identical. "Config differences" lists settings whose values differ between nodes.

            For each node, the table shows the number of partitions in which it is a voter and the \
            leader, and the number of committed log entries and uploaded media files that it has \
            not received yet. It also shows the node's region and zone, the round-trip time \
            from the contacted node, its version and its free disk space. With --json, the output \
            adds each node's disk size, certificate expiry and clock offset, and the round-trip \
            times between all nodes.

            The state under "upgrade" is "mixed" while the nodes run different versions, and \
            "pending" from then until the upgrade is finalized. The section also shows whether \
            you can roll back, and when the cluster will finalize the upgrade by itself.

            If the cluster has a placement policy, "placement" shows whether the survival goal is \
            met. The quorum is "partial" if only the rooms and accounts of regions other than the \
            home region have no quorum. "Regions" shows what works in each region, what is queued \
            and what is not backed up. See `warbler guide Regions#region-status`.
            """
    )

    @Flag(help: "Do not wait for other nodes, and omit the number of missing media files.")
    var quick = false
    @OptionGroup var node: NodeOptions

    /// The fields that would repeat another field or make the table too wide.
    private static let onlyInJSON = [
        "has_quorum", "latency", "up", "disk_total_bytes", "certificate_expires_at",
        "clock_offset_ms", "audit_verification", "cpu_percent", "disk_latency_ms", "memory_bytes",
        "storage_growth_bytes_per_day", "uptime_seconds",
    ]

    func run() throws {
        let request = ClusterStatusRequest(quick: quick ? true : nil)
        let response = try node.call(\.clusterStatus, request)
        guard !node.json else { return node.show(response) }
        var status = JSONValue(encoding: response).omitting(fields: Self.onlyInJSON)
        // A table of the regions would be too wide.
        status["regions"] = response.regions.map { regions in
            .object(
                regions.map { .init($0.name, JSONValue(encoding: $0).omitting(fields: ["name"])) }
            )
        }
        node.show(status)
    }
}

struct ClusterAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Create a join token for a new node.",
        discussion: """
            The command prints the command to run on the new machine. The token can be used once \
            and expires after 24 hours. Keep it secret, because a node that joins receives all \
            data and encryption keys.

            When you add the second node of a cluster, this node starts to listen for cluster \
            traffic (mutual TLS) on the first free port from 8449 upwards. Allow the other nodes \
            to reach the port.

            The command is refused if `cluster.seeds` is set. In that case, add the address of the \
            new node to the list of seeds instead. See \
            `warbler guide Containers#form-a-cluster-from-seeds`.
            """
    )

    @Argument(help: "The name of the new node.") var name: String
    @Option(
        help: ArgumentHelp(
            "The address at which other nodes can reach this existing node. Required the first "
                + "time if this machine has several IP addresses or only a loopback address.",
            valueName: "host[:port]"
        )
    )
    var address: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        let response = try node.call(\.clusterAdd, .init(name: name, address: address))
        if node.json { node.show(response) } else { Self.showInstructions(response) }
    }

    static func showInstructions(_ response: JoinTokenResponse) {
        let expiry = Report.time(milliseconds: response.expiresAt)
        Terminal.show(
            """
            Install the same Warbler version on the new machine. Copy this node's configuration
            file (usually /etc/warbler/warbler.yaml) to it, and run this command there:

                warbler setup --join \(response.token)

            The join token can be used once and expires at \(expiry).
            Keep it secret: it gives access to all data in the cluster.
            """
        )
    }
}

struct ClusterPlacement: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "placement",
        abstract: "Show or set the home region and the failure that the cluster must survive.",
        discussion: """
            Without options, the command shows the placement policy and whether its goal is met. \
            After you set a policy, voters and leaders move in the background. Each node takes its \
            location from the settings `cluster.region` and `cluster.zone`.

            With the goal `zone`, the voters of a partition are in one region. Writes in that \
            region are fast, but the permanent loss of the region loses its latest writes. The \
            home region needs nodes in three zones.

            With the goal `region`, the voters are in at least three regions. The loss of any one \
            region loses no acknowledged write, but every write waits for a second region.

            With the goal `mixed`, each region's own partitions use `zone`, and all other \
            partitions use `region`. It needs nodes in three regions. Any one region can then be \
            recovered while the others keep serving.

            Every node stores all data under every goal. See \
            `warbler guide Regions#choose-a-multi-region-topology`.
            """
    )

    /// The values of `--survive`.
    enum Goal: String, CaseIterable, ExpressibleByArgument { case zone, region, mixed }

    @Option(
        help: ArgumentHelp(
            "The region that leads the accounts, and the rooms that have no region of their own.",
            valueName: "region"
        )
    )
    var homeRegion: String?
    @Option(help: ArgumentHelp("The failure to survive.", valueName: "goal")) var survive: Goal?
    @Flag(help: "Delete the policy. Voters and leaders are then chosen regardless of location.")
    var clear = false
    @OptionGroup var node: NodeOptions

    func validate() throws {
        try require(
            (homeRegion == nil) == (survive == nil),
            "Use --home-region and --survive together."
        )
        try require(!clear || survive == nil, "--clear cannot be used with a new policy.")
    }

    func run() throws {
        guard clear || survive != nil else { return node.show(try node.call(\.clusterPlacement)) }
        let request = PlacementRequest(homeRegion: homeRegion, survive: survive?.rawValue)
        node.show(try node.call(\.clusterPlacementSet, request))
    }
}

struct ClusterRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a node from the cluster permanently.",
        discussion: """
            The removed node destroys its encryption keys, which makes its copy of the data \
            unreadable, and then exits. If the node is running, leave it running until it exits. A \
            node that is stopped or unreachable keeps its keys until it contacts the cluster \
            again. The machine can join again as a new node.

            The command is refused if a partition would lose its quorum, or if the remaining nodes \
            do not have enough copies of the uploaded media yet. A running node cannot be removed \
            if the placement policy needs it. If voters are still moving, the command waits for up \
            to 30 seconds.

            When two of three nodes remain, both vote, so every write stays on two disks. To \
            remove one of these two, run the command with --single-node on the node that stays.

            If `cluster.seeds` is set, delete the address of the node from the list of seeds and \
            stop the node instead. A removed node that is still listed joins again at its next \
            start. See `warbler guide Containers#form-a-cluster-from-seeds`.

            If an attacker may have the node's disk and root key, pass --compromised, even if the \
            node is already removed or is a seed. The command then replaces the server keys, signs \
            out all users, pauses all integrations and reissues the recovery file. If it is \
            interrupted, repeat it. See `warbler guide Incidents#respond-to-a-stolen-node`.
            """
    )

    @Argument(help: "The name or numeric ID of the node.") var name: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @Flag(
        help:
            "Remove the node even if it has the only copy of some media files. Those files are lost."
    )
    var force = false
    @Flag(help: "Also replace the server keys, because an attacker may have the node's disk.")
    var compromised = false
    @Flag(help: "Accept that one node remains, and that acknowledged writes are on one disk.")
    var singleNode = false
    @OptionGroup var recovery: RecoveryOption
    @OptionGroup var node: NodeOptions

    func run() throws {
        if !yes, compromised {
            try Terminal.confirm(
                "Permanently remove node \(name), sign out all users and pause all integrations?",
                cancelled: "Cancelled. The node was not removed."
            )
        } else if !yes {
            let found = try node.call(\.clusterShow, .init(name: name))
            func text(_ value: String?) -> String { Report.text(.string(value ?? "-")) }
            try Terminal.confirm(
                """
                Permanently remove node \(text(found.name)) (ID \(found.id), \(text(found.state)), \
                address \(text(found.address))) and destroy its encryption keys?
                """,
                cancelled: "Cancelled. The node was not removed."
            )
        }
        let request = NodeRemoveRequest(
            name: name,
            force: force,
            compromised: compromised,
            singleNode: singleNode
        )
        node.show(try node.call(\.clusterRemove, request))
        if compromised { try recovery.reissue(for: node) }
    }
}

struct ClusterAddress: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "address",
        abstract: "Update the cluster address of a node after its IP address or host name changes.",
        discussion: """
            This command works without a quorum. If the address of one machine has changed, run \
            the command on that machine:

              warbler cluster address 10.0.0.7

            If all addresses have changed, the nodes cannot find each other. In that case, run the \
            same command on every machine, with the name and new address of each node:

              warbler cluster address a=10.0.0.7 b=10.0.0.8 c=10.0.0.9
            """
    )

    @Argument(
        help: ArgumentHelp(
            "The new address of the named node, or of this node if the name is omitted.",
            valueName: "[name=]host[:port]"
        )
    )
    var addresses: [String]
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.show(try node.call(\.clusterAddress, .init(addresses: addresses)))
    }
}

struct ClusterRecover: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover from the permanent loss of a majority of the nodes, or of a region.",
        discussion: """
            Recovery turns this node into a single-node cluster with the surviving data. Recent \
            writes can be lost, even if they were acknowledged. First start every node that still \
            works: if a majority returns, no recovery is needed and no data is lost. If you have a \
            backup that is newer than the surviving data, restore the backup instead.

            Nodes that are unreachable because of a network partition keep running, and a recovery \
            would create a second cluster. The command refuses if a backup shows that they ran \
            after this node lost contact. It also refuses while any partition has a quorum.

            Without --yes, the command changes nothing. It reports the time up to which the data \
            is complete and the number of log entries that may be missing.

            With --yes, the node recovers and restarts. You must also specify --compromised or \
            --not-compromised. The node keeps its previous data for one week, \
            as before-recovery-* in the data directory. The other nodes cannot return with their \
            old data; add them as new nodes with `warbler cluster add`.

            The node may have missed sign-outs and locks. The recovery therefore signs out all \
            users, pauses the integrations, and refuses all clients until you admit them. See \
            `warbler guide Failures#recover-from-quorum-loss`.

            With --region, the cluster instead removes only the nodes of that region, and restarts \
            the region's partitions from the surviving copies. The other regions keep serving. \
            The recovery continues if the command is interrupted; repeat the command to follow it. \
            See `warbler guide Failures#recover-from-region-loss`.
            """
    )

    @Option(
        help: ArgumentHelp("Recover only this lost region, without downtime.", valueName: "name")
    )
    var region: String?
    @Flag(help: "Perform the recovery, which cannot be undone.") var yes = false
    @Flag(help: "Recover although the unreachable nodes ran later.")
    var force = false
    @Flag(
        help: "Sign out no user and admit clients at once. A lost sign-out, lock or hold is undone."
    )
    var keepSessions = false
    @Flag(help: "Replace the server keys before serving clients. Use this if a node was stolen.")
    var compromised = false
    @Flag(help: "Confirm that no node was stolen.")
    var notCompromised = false
    @OptionGroup var node: NodeOptions

    func validate() throws {
        try require(
            region == nil || ![force, keepSessions, compromised, notCompromised].contains(true),
            "--force, --keep-sessions, --compromised and --not-compromised cannot be used with "
                + "--region."
        )
        try require(
            !(compromised && notCompromised),
            "Specify only one of --compromised and --not-compromised."
        )
        // The node may have missed the replacement of stolen keys, so there is no safe default.
        try require(
            region != nil || !yes || compromised || notCompromised,
            "Add --compromised if a node was stolen, even if you have already replaced the keys. "
                + "Otherwise, add --not-compromised."
        )
    }

    func run() throws {
        if let region {
            let request = RegionRecoverRequest(region: region, confirm: yes)
            return node.show(try node.call(\.clusterRecoverRegion, request))
        }
        let request = RecoverRequest(
            confirm: yes,
            force: force,
            compromised: compromised,
            keepSessions: keepSessions
        )
        let response = try node.call(\.clusterRecover, request)
        guard yes else { return node.show(response) }
        try node.awaitStart()
        node.show(response)
    }
}

struct ClusterTokens: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "List and revoke join tokens.",
        discussion: """
            A join token allows one new node to join the cluster. `warbler cluster add` creates \
            one.
            """,
        subcommands: [ClusterTokenList.self, ClusterTokenRevoke.self]
    )
}
