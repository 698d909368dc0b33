import Glibc
import NodeStorage
import PeerLinks
import Primitives
import Testing

/// Tests the format of the peers file and the handling of removed nodes and missing or corrupt
/// files.
@Suite("The peers file")
struct PeersFileTests {
    /// Returns the file of node `own` in a cluster of three nodes, of which node 3 was removed.
    private func file(of own: UInt32) throws -> PeersFile {
        let key = try #require(PeerKey([UInt8](repeating: 0x11, count: PeerKey.count)))
        let peers = [
            Peer(NodeID(1), key, at: PeerAddress(host: "10.0.0.1", port: 8449), .member),
            Peer(NodeID(2), key, at: PeerAddress(host: "fd00::2", port: 8449), .member),
            Peer(NodeID(3), key, at: nil, .removed),
        ]
        let nodes = zip(["a", "b", "c"], peers).map { NamedPeer(name: $0, peer: $1) }
        return PeersFile(own: NodeID(own), port: 8449, nodes: nodes)
    }

    @Test("The file has one line for each node, and reading it returns what was written")
    func format() throws {
        try withTemporaryDirectory { directory in
            let written = try file(of: 2)
            try TextFile.write(written.text, to: PeersFile.path(in: directory))
            let key = String(repeating: "11", count: 32)
            let expected = """
                warbler peers 1
                self 2 8449
                node 1 a 10.0.0.1:8449 \(key) member
                node 2 b [fd00::2]:8449 \(key) member
                node 3 c - \(key) removed

                """
            let text = try contents(ofFile: directory + "/peers")
            #expect(text == expected)
            let read = try PeersFile.readUnverified(in: directory)
            #expect(read == written)
        }
    }

    @Test("A removed node is not among the other members, and detects its own removal")
    func removedNode() throws {
        let (member, removed) = (try file(of: 2), try file(of: 3))
        #expect(member.others.map(\.name) == ["a"])
        #expect(!member.isRemoved)
        #expect(removed.isRemoved)
    }

    @Test("A list of unknown age contributes only its removals")
    func removalsFromAnotherList() throws {
        let file = try file(of: 2)
        var list = file.nodes
        list[1].peer.address = PeerAddress(host: "10.0.0.9", port: 8449)
        list[2].peer.membership = .member
        #expect(file.nodes(withRemovalsFrom: list) == file.nodes)
        #expect(file.nodes(withRemovalsFrom: []) == file.nodes)
        list[0].peer.membership = .fenced
        let memberships = file.nodes(withRemovalsFrom: list).map(\.peer.membership)
        #expect(memberships == [.fenced, .member, .removed])
    }

    @Test("A missing file is not an error")
    func missingFile() throws {
        try withTemporaryDirectory { directory in
            let read = try PeersFile.readUnverified(in: directory)
            #expect(read == nil)
        }
    }

    @Test("An unreadable file is an error, and is not mistaken for a single-node server")
    func unreadableFile() throws {
        try withTemporaryDirectory { directory in
            let path = PeersFile.path(in: directory)
            // Permissions do not stop root, but a link to itself cannot be opened.
            try #require(symlink(path, path) == 0)
            expectStartFailure(.diskIO) { _ = try PeersFile.readUnverified(in: directory) }
            try #require(unlink(path) == 0 && mkdir(path, 0o700) == 0)
            expectStartFailure(.diskIO) { _ = try PeersFile.readUnverified(in: directory) }
        }
    }

    @Test(
        "A corrupt file is refused",
        arguments: [
            "", "warbler peers 2\nself 1 8449\n", "warbler peers 1\n",
            "warbler peers 1\nself 1 65536\n",
            "warbler peers 1\nself 1 8449\nnode 1 a - 1111 member\n",
        ]
    )
    func corruptFile(text: String) throws {
        try withTemporaryDirectory { directory in
            try TextFile.write(text, to: PeersFile.path(in: directory))
            expectStartFailure(.nodePeers) { _ = try PeersFile.readUnverified(in: directory) }
        }
    }
}
