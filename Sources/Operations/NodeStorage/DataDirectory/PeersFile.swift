package import KeyFiles
package import PeerLinks
package import Primitives

/// The file that caches the cluster's member list, so that a node can find its peers before it has
/// any partition or after it has lost its log. It is updated whenever the list in the control
/// partition changes, and contains no secrets.
///
/// Its lines have this form:
///
/// - `warbler peers 1`
/// - `self 2 8449`
/// - `node 1 a 10.0.0.1:8449 5f0c… member`
/// - `node 2 b 10.0.0.2:8449 91aa… member`
package struct PeersFile: Equatable {
    package var own: NodeID
    /// The port on which this node listens for peers.
    package var port: UInt16
    /// All nodes, including this one, in ID order.
    package var nodes: [NamedPeer]

    private static let title = "warbler peers 1"

    package static func path(in directory: String) -> String { directory + "/peers" }

    /// Reads and authenticates the file, or returns nil on a single-node server that has never
    /// added a node.
    package static func read(_ seal: DirectorySeal) throws -> PeersFile? {
        try seal.read(.peers).map {
            try parse(String(decoding: $0, as: UTF8.self), at: path(in: seal.directory))
        }
    }

    /// Reads the file without a key. The result must not decide which peers are trusted.
    package static func readUnverified(in directory: String) throws -> PeersFile? {
        try TextFile.read(path(in: directory)).map { try parse($0, at: path(in: directory)) }
    }

    private static func parse(_ text: String, at path: String) throws -> PeersFile {
        guard let file = PeersFile(text) else {
            throw StartFailure(
                .nodePeers,
                "The cluster member list \(path) is corrupt."
            )
        }
        return file
    }

    package func write(_ seal: DirectorySeal) throws {
        try seal.write(Array(text.utf8), to: .peers)
    }

    package init(own: NodeID, port: UInt16, nodes: [NamedPeer]) {
        self.own = own
        self.port = port
        self.nodes = nodes
    }

    /// The other members, in ID order.
    package var others: [NamedPeer] {
        nodes.filter { $0.peer.node != own && $0.peer.membership == .member }
    }

    /// Whether this node has been permanently removed, according to the file.
    package var isRemoved: Bool { nodes.first { $0.peer.node == own }?.peer.membership == .removed }

    /// Returns the nodes, after applying the removals and fences of a list that may be older than
    /// the file. Both are final, so they hold whichever list is newer.
    package func nodes(withRemovalsFrom list: [NamedPeer]) -> [NamedPeer] {
        let memberships = Dictionary(list.map { ($0.peer.node, $0.peer.membership) }) { $1 }
        return nodes.map { node in
            guard node.peer.membership == .member else { return node }
            var node = node
            node.peer.membership = memberships[node.peer.node] ?? .member
            return node
        }
    }

    /// The contents of the file.
    package var text: String {
        var lines = [Self.title, "self \(own) \(port)"]
        for node in nodes {
            let address = node.peer.address?.description ?? "-"
            let membership = node.peer.membership
            lines.append(
                "node \(node.peer.node) \(node.name) \(address) \(node.peer.key) \(membership)"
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
                Peer.MembershipState.allCases.first { "\($0)" == words[5] } ?? .removed
            )
            nodes.append(NamedPeer(name: words[2], peer: peer))
        }
    }
}
