import AdminProtocol
import ClusterService
import Configuration
import Encryption
import Glibc
import Homeserver
import KeyFiles
import MatrixModel
import MultiRaft
import NodeStorage
import Partitions
import PeerLinks
import Platform
import Primitives

/// The commands that add and drain nodes and transfer leadership.
extension AdminCommands {
    /// The lifetime of a join token in milliseconds, which leaves ample time to set up a machine.
    private static var tokenLifetime: UInt64 { millisecondsPerDay }
    /// The maximum time that the command waits for a drain. A longer drain continues in the
    /// background.
    private static var drainSeconds: UInt64 { 60 }
    private static var transferSeconds: UInt64 { 20 }

    private func change(_ node: NodeID, _ change: ChangeNode.Change) throws {
        _ = try submit(.changeNode(ChangeNode(node, change)), to: .control)
    }

    // MARK: Adding nodes

    func addNode(_ request: NodeAddRequest) throws -> JoinTokenResponse {
        guard configuration.cluster.seeds.isEmpty else {
            throw AdminFailure.badArgument(
                "This cluster takes its members from `cluster.seeds`. Add the address of the new "
                    + "node to that list (`warbler guide Containers#form-a-cluster-from-seeds`)."
            )
        }
        let name = request.name
        let this = try listen(request)
        guard let address = this.peer.address else {
            throw AdminFailure(
                .clusterAddress,
                "This node has no cluster address. Specify one with --address."
            )
        }
        let secret = Entropy.bytes(JoinRequest.secretCount)
        let token = JoinToken(
            hash: try joinCredentials().hash(ofToken: secret),
            expiresAt: WallTime.now.adding(milliseconds: Self.tokenLifetime)
        )
        _ = try submit(.setJoinToken(SetJoinToken(name: name, token: token)), to: .control)
        let encodedToken = EncodedJoinToken(host: this.peer.key, secret: secret, address: address)
        return JoinTokenResponse(
            name: name,
            token: encodedToken.description,
            expiresAt: Int64(clamping: token.expiresAt.milliseconds)
        )
    }

    /// Makes this node listen for peers and publishes its address. This is the first step in
    /// turning a single node into a cluster.
    private func listen(_ request: NodeAddRequest) throws -> NamedPeer {
        let given = try givenAddress(request)
        if given == nil, let own = view.links.own, try isAddressPublished(own) { return own }
        let known = given?.host ?? view.links.own?.peer.address?.host
        let host = if let known { known } else { try onlyAddress() }
        let name = try view.summary().node
        let this: NamedPeer
        do {
            this = try view.links.open(name: name, host: host, port: given?.port)
        } catch {
            let failure = StartFailure(error)
            throw AdminFailure(failure.code, failure.message)
        }
        // Other nodes find this node through its row in the control partition.
        let description = NodeDescription(
            name: this.name,
            address: this.peer.address?.description ?? "",
            key: this.peer.key.bytes
        )
        try change(this.peer.node, .join(description))
        return this
    }

    /// Returns whether other nodes can find this node. The node may have stopped after it began to
    /// listen but before it published its address.
    private func isAddressPublished(_ own: NamedPeer) throws -> Bool {
        let row = try node.view().reader(.control).node(own.peer.node)
        return row?.description.key == own.peer.key.bytes
            && row?.description.address == own.peer.address?.description
    }

    /// Parses the `address` argument. The port is nil if the argument has none.
    private func givenAddress(
        _ request: NodeAddRequest
    ) throws -> (host: String, port: UInt16?)? {
        guard let text = request.address, !text.isEmpty else { return nil }
        guard let given = PeerAddress.parts(of: text) else {
            throw AdminFailure.badArgument(
                "Invalid address \(text). Use the form HOST or HOST:PORT."
            )
        }
        return given
    }

    private func onlyAddress() throws -> String {
        let found = MachineAddresses.all()
        guard let first = found.first else {
            throw AdminFailure(
                .clusterAddress,
                "This machine has only a loopback address. To add a node on the same machine, "
                    + "pass --address 127.0.0.1."
            )
        }
        guard found.count == 1 else {
            throw AdminFailure(
                .clusterAddress,
                "This machine has several addresses: \(found.joined(separator: ", ")). "
                    + "Use --address to select the one that other nodes can reach."
            )
        }
        return first
    }

    func listJoinTokens() throws -> JoinTokenListResponse {
        try waiting { [node] in try await node.readBarrier([.control]) }
        let tokens = try node.view().reader(.control).joinTokens()
        let now = WallTime.now
        return JoinTokenListResponse(
            tokens: tokens.filter { $0.token.expiresAt > now }.map {
                .init(name: $0.name, expiresAt: Int64(clamping: $0.token.expiresAt.milliseconds))
            }
        )
    }

    func revokeJoinToken(_ request: NameRequest) throws -> NodeChangeResponse {
        let name = request.name
        _ = try submit(.setJoinToken(SetJoinToken(name: name, token: nil)), to: .control)
        return NodeChangeResponse(name: name, revoked: true)
    }

    // MARK: Leadership

    /// Moves the leadership of the partitions in which a node votes to that node, and pauses leader
    /// balancing so that they stay there.
    func transferLeadership(
        _ request: NameRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> NodeChangeResponse {
        let before = try view.clusterStatus()
        let found = try view.find(request.name, before)
        let votes = before.nodes.first { $0.id == found.id }?.votes ?? 0
        guard before.isUp(found.id), votes > 0, found.row?.state != .draining else {
            throw AdminFailure(
                .clusterQuorum,
                "Cannot transfer leadership to node \(found.name), because it is down, drained "
                    + "or not a voter. Check `warbler cluster status`."
            )
        }
        _ = try submit(.pauseLeaderBalancing(PauseLeaderBalancing()), to: .control)
        let end = WallTime.now.adding(milliseconds: Self.transferSeconds * 1_000)
        // Without a policy, a node that is becoming a voter will soon vote in every partition.
        let partitions = node.topology.effectivePolicy == nil ? before.groups.count : votes
        var reported = -1
        while true {
            // Repeat the request for replicas that had not caught up.
            node.transferLeads(to: found.id)
            usleep(250_000)
            let clusterState = try view.clusterStatus()
            let leads = clusterState.nodes.first { $0.id == found.id }?.leads ?? 0
            if leads != reported { progress(["leader_count": .integer(Int64(leads))]) }
            reported = leads
            guard leads < partitions, WallTime.now < end else {
                return NodeChangeResponse(
                    name: found.name,
                    leaderCount: Int64(leads),
                    partitions: Int64(partitions)
                )
            }
        }
    }

    // MARK: Draining nodes

    func drainNode(
        _ request: NameRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> NodeChangeResponse {
        let before = try view.clusterStatus()
        let found = try view.find(request.name, before)
        guard before.nodes.contains(where: { $0.id != found.id && before.isUp($0.id) }) else {
            throw AdminFailure(
                .clusterQuorum,
                "Cannot drain node \(found.name), because no other node is up. Start or add "
                    + "another node first."
            )
        }
        try change(found.id, .drain)
        let end = WallTime.now.adding(milliseconds: Self.drainSeconds * 1_000)
        var reported = (votes: -1, leads: -1, files: UInt64(0))
        while true {
            let clusterState = try view.clusterStatus()
            let seen = clusterState.nodes.first { $0.id == found.id }
            let (votes, leads) = (seen?.votes ?? 0, seen?.leads ?? 0)
            // Keeping a voter that is about to leave is better than having fewer than three copies.
            let isNeeded =
                clusterState.nodes.count(where: { !$0.isRemoved }) <= 3
                || node.topology.needsVote(of: found.id)
            let isLate = WallTime.now > end
            let hasHandedOver = leads == 0 && (votes == 0 || isNeeded)
            let files =
                hasHandedOver || isLate
                ? try view.filesBehind(without: found.id, clusterState, isPermanent: true) : nil
            let left = (votes: votes, leads: leads, files: files?.missing ?? 0)
            if left != reported {
                progress([
                    "voter_count": .integer(Int64(votes)), "leader_count": .integer(Int64(leads)),
                    "files_missing": .integer(Int64(left.files)),
                ])
            }
            reported = left
            if hasHandedOver && files == nil || isLate {
                return NodeChangeResponse(
                    name: found.name,
                    drained: leads == 0,
                    voterCount: Int64(votes),
                    warning: placementWarning(without: found.id),
                    nextStep: files.map {
                        "Keep the node running until its media is replicated. \($0.text)"
                    }
                        ?? (votes == 0
                            ? "You can now stop or remove the node."
                            : "The node remains a voter until another node can replace it.")
                )
            }
            // Poll, because a change in another node's role triggers no notification. It appears
            // only in the messages between nodes.
            usleep(250_000)
        }
    }

    func undrainNode(_ request: NameRequest) throws -> NodeChangeResponse {
        let found = try view.find(request.name, try view.clusterStatus())
        guard let row = found.row else {
            throw AdminFailure(code: "M_FORBIDDEN", message: "Node \(found.name) is not drained.")
        }
        try change(found.id, .join(row.description))
        return NodeChangeResponse(name: found.name, draining: false)
    }
}
