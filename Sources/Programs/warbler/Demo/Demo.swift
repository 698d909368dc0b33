import AdminProtocol
import MatrixModel
import Platform
import Primitives

/// A running demonstration, and the tests that its user can request.
struct Demo {
    static let commands = """
          kill     Crash the leading node during a conversation.
          start    Start the crashed node again.
          restore  Destroy all three nodes, and restore them from the backup.
          quit     Stop the nodes and delete all their data.
        """

    /// The number of messages that are sent quickly at the start and around a crash.
    private static let burst = 40

    private let cluster: DemoCluster
    private let client: DemoClient
    private let organisation: SampleOrganisation
    private let conversation: SampleConversation
    /// Whether a message was missing that the cluster or its backup must have.
    private(set) var hasFailedCheck = false

    /// Starts and fills the cluster, and prints how to sign in.
    init(_ cluster: DemoCluster) throws {
        let (start, client, ports) = (MonotonicTime.now, DemoClient(), cluster.nodes.map(\.port))
        Terminal.show("Starting three nodes in \(cluster.directory).")
        try cluster.configure()
        try cluster.start()
        Terminal.show("Creating a sample organisation and a backup.")
        let organisation = try SampleOrganisation(on: cluster, client: client)
        let (owner, password) = (SampleOrganisation.owner, organisation.password)
        let codes = try client.enrol(owner, password: password, port: ports[0])
        let conversation = SampleConversation(of: organisation, ports: ports, client: client)
        conversation.hurry(Self.burst)
        try cluster.wait(for: "the first messages") { conversation.hurried == 0 }
        try cluster.startBackup()
        try cluster.waitUntilRedundant()
        (self.cluster, self.client) = (cluster, client)
        (self.organisation, self.conversation) = (organisation, conversation)
        Terminal.show(
            """

            The demonstration is ready after \(Self.seconds(MonotonicTime.now.milliseconds(since: start))).

            Open the admin console. After the password, select "Use a recovery code".
              Console         \(cluster.url)/console
              Username        \(owner)
              Password        \(password)
              Recovery codes  \(codes.prefix(3).joined(separator: "  ")) (each works once)
            Its installation checks show warnings, because this is not a production setup.

            Join the conversations with Element or another Matrix client on this machine.
              Homeserver      \(cluster.url)
              Username        \(SampleOrganisation.visitor)
              Password        \(password)

            To use other `warbler` commands, run this in a second terminal:
              export WARBLER_SOCKET=\(shellQuoted(cluster.nodes[0].socket))

            Type a command:
            \(Self.commands)
            """
        )
    }

    mutating func perform(_ command: String) throws {
        switch command {
        case "kill": try kill()
        case "start": try start()
        case "restore": try restore()
        case "": break
        default: Terminal.show("Type one of these commands:\n\(Self.commands)")
        }
    }

    private mutating func kill() throws {
        guard cluster.stoppedNodes().isEmpty else {
            return Terminal.show(
                "A node is already down, and writes need two of the three. Type `start` first."
            )
        }
        // The first node must survive, because the browser is connected to it.
        let (victim, conversation) = (cluster.nodes[2], conversation)
        try cluster.call(\.clusterTransferLeadership, .init(name: victim.name))
        let status = try cluster.call(\.clusterStatus, ClusterStatusRequest(), on: victim)
        let led = status.nodes.first { $0.name == victim.name }?.leaderCount ?? 0
        conversation.hurry(Self.burst)
        try cluster.wait(for: "messages") { conversation.hurried <= Self.burst * 3 / 4 }
        cluster.kill([victim])
        let time = WallTime.now
        Terminal.show("Killed node \(victim.name), the leader of \(counted(led, "partition")).")
        conversation.hurry(Self.burst / 2)
        try cluster.wait(for: "the failover") { conversation.hurried == 0 }
        let receipts = conversation.receipts
        let waits = receipts.filter { $0.time >= time }.map(\.waitMilliseconds)
        Terminal.show(
            "The other nodes have acknowledged \(counted(waits.count, "message")) since then. The "
                + "slowest took \(Self.seconds(waits.max() ?? 0))."
        )
        check(receipts, on: cluster.nodes[1])
        Terminal.show("The console now shows the failure. Type `start` to repair it.")
    }

    private mutating func start() throws {
        let stopped = cluster.stoppedNodes()
        guard !stopped.isEmpty else { return Terminal.show("All nodes are running.") }
        try cluster.start()
        try cluster.waitUntilRedundant()
        for node in stopped {
            Terminal.show("Node \(node.name) is running again and has caught up.")
            check(conversation.receipts, on: node)
        }
    }

    private mutating func restore() throws {
        Terminal.show("Killing all nodes and deleting their data. Only the backup remains.")
        let disaster = WallTime.now
        let end = try cluster.destroyAndRestore()
        // No node is running, so these are exactly the messages of the destroyed cluster.
        let receipts = conversation.receipts
        let lag = Self.seconds(max(disaster, end).milliseconds(since: end))
        Terminal.show("Restored the backup, which was \(lag) behind. Starting three new nodes.")
        try cluster.start()
        try cluster.startBackup()
        try cluster.waitUntilRedundant()
        check(receipts, on: cluster.nodes[1], backupEnd: end)
        Terminal.show(
            "Three nodes and the backup are running. The restore used --keep-sessions, so clients "
                + "stay signed in, but you must sign in to the console again."
        )
    }

    /// Reads all rooms through a node, and prints how many of the acknowledged messages they contain.
    ///
    /// - Parameter backupEnd: After a restore, the time from which messages may be missing.
    private mutating func check(
        _ receipts: [SampleConversation.Receipt],
        on node: DemoCluster.Node,
        backupEnd: WallTime = .distantFuture
    ) {
        var found: Set<EventID> = []
        for (id, room) in organisation.rooms {
            let token = organisation.readerToken(for: room)
            do {
                found.formUnion(try client.history(of: id, port: node.port, token: token))
            } catch {
                hasFailedCheck = true
                return Terminal.show(
                    "FAILED: \(room.lines[0].speaker) cannot read the room \(room.name). \(error)"
                )
            }
        }
        let missing = receipts.filter { !found.contains($0.event) }
        let late = missing.filter { $0.time >= backupEnd }
        conversation.forget(Set(late.map(\.event)))
        Terminal.show(
            "Read back \(receipts.count - missing.count) of \(receipts.count) acknowledged messages "
                + "from node \(node.name)."
        )
        if backupEnd != .distantFuture {
            Terminal.show("Lost because they had not reached the backup yet: \(late.count).")
        }
        guard missing.count > late.count else { return }
        hasFailedCheck = true
        Terminal.show("FAILED: missing although they must exist: \(missing.count - late.count).")
    }

    private static func seconds(_ milliseconds: UInt64) -> String {
        "\(milliseconds / 1_000).\(milliseconds % 1_000 / 100) s"
    }
}
