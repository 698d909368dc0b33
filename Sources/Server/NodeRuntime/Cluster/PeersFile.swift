package import PeerLinks
package import Primitives

/// Who is who in the cluster, as this node knew last: enough to find the others before it has a partition,
/// and after it has lost its log. The control plane's rows say the same, and are copied here whenever they
/// change. No secrets are in it.
///
///     warbler peers 1
///     self 2 8449
///     node 1 a 10.0.0.1:8449 5f0c… member
///     node 2 b 10.0.0.2:8449 91aa… member
package struct PeersFile: Equatable {
    var own: NodeID
    /// Where this node listens for the others.
    var port: UInt16
    /// This node among them, in order.
    var nodes: [NamedPeer]

    private static let title = "warbler peers 1"

    package static func path(in directory: String) -> String { directory + "/peers" }

    /// Nil for a node by itself that nobody was let in by.
    package static func read(in directory: String) throws -> PeersFile? {
        let path = path(in: directory)
        guard let text = TextFile.read(path) else { return nil }
        guard let file = PeersFile(text) else {
            throw StartFailure(
                "E-NODE-PEERS",
                "The cluster member list \(path) is corrupt.",
                exitStatus: 78
            )
        }
        return file
    }

    package func write(in directory: String) throws {
        try TextFile.write(text, to: Self.path(in: directory))
    }

    package init(own: NodeID, port: UInt16, nodes: [NamedPeer]) {
        self.own = own
        self.port = port
        self.nodes = nodes
    }

    /// The other nodes that belong, in order.
    package var others: [NamedPeer] {
        nodes.filter { $0.peer.node != own && $0.peer.standing == .member }
    }

    /// Whether the others do without this node for good, as far as it knows.
    package var isRemoved: Bool { nodes.first { $0.peer.node == own }?.peer.standing == .removed }

    var text: String {
        var lines = [Self.title, "self \(own) \(port)"]
        for node in nodes {
            let address = node.peer.address?.description ?? "-"
            let standing = node.peer.standing == .member ? "member" : "removed"
            lines.append(
                "node \(node.peer.node) \(node.name) \(address) \(node.peer.key) \(standing)"
            )
        }
        return lines.joined(separator: "\n") + "\n"
    }

    init?(_ text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        guard lines.first?.joined(separator: " ") == Self.title, lines.count >= 2,
            lines[1].count == 3, lines[1][0] == "self", let own = UInt32(lines[1][1]),
            let port = UInt16(lines[1][2])
        else { return nil }
        self.own = NodeID(own)
        self.port = port
        nodes = []
        for words in lines.dropFirst(2) {
            guard words.count == 6, words[0] == "node", let number = UInt32(words[1]),
                let key = PeerKey(hexadecimal: words[4])
            else { return nil }
            let peer = Peer(
                NodeID(number),
                key,
                at: PeerAddress(words[3]),
                words[5] == "member" ? .member : .removed
            )
            nodes.append(NamedPeer(name: words[2], peer: peer))
        }
    }
}
