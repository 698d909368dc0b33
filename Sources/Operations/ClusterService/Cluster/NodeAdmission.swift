package import Commands
package import Configuration
import Dispatch
package import Encryption
import HTTPService
import Homeserver
import KeyFiles
import Logging
import MatrixModel
import MultiRaft
package import NodeStorage
import Observability
import Partitions
package import PeerLinks
package import Platform
import Primitives
import Projections
import Synchronization

/// The member's side of a join: it verifies join requests and adds the nodes to the cluster.
package final class NodeAdmission: JoinHandler {
    package let links: ClusterLinks
    /// The monitor whose calls arrive as join requests.
    package let splitBrain: SplitBrainMonitor
    /// The client that records joins in the audit log. It is nil until the node serves requests.
    package let recorder = Shared<CommandClient?>(nil)
    /// The current list of seeds, or nil if nodes join with tokens.
    let seeds: Shared<SeedList?>
    /// Whether `SeedConflictMonitor` has found a competing cluster.
    let hasSeedConflict = Shared(false)

    package init(
        _ links: ClusterLinks,
        _ splitBrain: SplitBrainMonitor,
        _ configuration: Configuration
    ) {
        self.links = links
        self.splitBrain = splitBrain
        seeds = Shared(SeedList(configuration.cluster))
    }

    /// Handles a join request. Called on an event loop.
    package func admit(
        _ request: JoinRequest,
        _ machine: PeerKey,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    ) {
        if let answer = splitBrain.answer(request, from: machine, links) { return reply(answer) }
        if let seeds = seeds.withLock({ $0 }) { return admitSeed(request, machine, seeds, reply) }
        guard let node = links.state.withLock({ $0.node }), recorder.withLock({ $0 != nil }) else {
            return reply(.retryLater("the node is still starting"))
        }
        Task { [self] in
            guard let credentials = try? await Self.joinCredentials(of: node) else {
                return reply(.retryLater("the cluster has no quorum"))
            }
            let token = credentials.hash(ofToken: request.secret)
            let tokens = try? node.view().reader(.control).joinTokens()
            // A caller without a valid token must not cause an outbound connection. The admission
            // command rejects it.
            guard tokens?.contains(where: { $0.token.hash == token }) == true,
                let failure = await JoinClient.probe(
                    at: request.address,
                    of: machine,
                    with: links.key
                )
            else { return admit(token, machine, request, node, reply) }
            reply(
                .rejected(
                    "The cluster cannot connect to this machine at \(request.address) "
                        + "(\(failure)). Open that port in the firewall, or specify a "
                        + "reachable address with `warbler setup --join TOKEN --address HOST`."
                )
            )
        }
    }

    /// Returns the rules for join credentials after all key rotations that have been committed.
    package static func joinCredentials(of node: RocksNode) async throws -> JoinCredentials {
        try await node.readBarrier([.keys])
        guard let credentials = JoinCredentials(node.serverKeyGenerations) else {
            throw MatrixError.unavailable("The new server keys have not reached this node yet")
        }
        return credentials
    }

    /// Records a refused join request in the audit log and the diagnostic log, at a limited rate.
    package func recordRefusedJoin(from host: String, reason: String) {
        guard .rejected(reason) != SplitBrainMonitor.acknowledgement else { return }
        recorder.withLock { $0 }?
            .count(
                AuditEvent("cluster.join", .refused),
                of: nil,
                network: IPAddress(host)?.site.description
            )
        guard links.mayLogRejection() else { return }
        links.logger.log(
            .warning,
            "rejected a join request",
            [.address: LogValue(host), .reason: LogValue(reason)]
        )
    }

    /// Admits the machine that holds the token with this hash.
    func admit(
        _ token: [UInt8],
        _ machine: PeerKey,
        _ request: JoinRequest,
        _ node: RocksNode,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    ) {
        let admission = AdmitNode(
            tokenHash: token,
            key: machine.bytes,
            address: request.address.description,
            levels: request.levels
        )
        guard let recorder = recorder.withLock({ $0 }) else {
            return reply(.retryLater("the node is still starting"))
        }
        let auditEvent = AuditEvent("cluster.join", address: admission.address)
        recorder.submit(.admitNode(admission), as: auditEvent) { [self] outcome in
            switch outcome {
            case .completed(.text(let number), _):
                node.readBarrier([.control]) { [self] barrierError in
                    links.queue.async { [self] in
                        reply(
                            barrierError == nil
                                ? joinReply(number, node) : .retryLater("\(barrierError!)")
                        )
                    }
                }
            case .rejected(let error): reply(.rejected(error.message))
            case .unavailable(let reason): reply(.retryLater(reason))
            case .outcomeUnknown, .completed: reply(.retryLater("the cluster is electing a leader"))
            }
        }
    }

    private func joinReply(_ number: String, _ node: RocksNode) -> JoinReply {
        guard let id = UInt32(number), let peers = try? ClusterLinks.registeredPeers(of: node),
            let history = try? node.historyID(),
            let level = try? node.view().reader(.control).featureLevel()
        else {
            return .retryLater("the node cannot read its state store")
        }
        // A joining node with no known peers would bootstrap a cluster of its own.
        let members = peers.filter { $0.peer.membership == .member }.map(\.peer)
        guard members.contains(where: { $0.node == NodeID(id) }),
            members.contains(where: { $0.key == links.key.peerKey && $0.address != nil })
        else {
            return .retryLater(
                "the member list is incomplete; if this persists, run `warbler cluster add NAME` again"
            )
        }
        links.logger.log(.notice, "node joined the cluster", [.node: LogValue(id)])
        return .admitted(
            JoinAcceptance(
                node: NodeID(id),
                serverName: links.serverName,
                partitions: UInt16(node.map.count),
                history: history,
                level: level,
                peers: peers,
                keyRing: links.clusterRing.ring.handover
            )
        )
    }
}
