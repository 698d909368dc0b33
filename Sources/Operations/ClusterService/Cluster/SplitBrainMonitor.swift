import BackupFormat
import Encryption
import Homeserver
package import Logging
import MultiRaft
import NodeStorage
import Observability
import PeerLinks
package import Platform
import Primitives
import Synchronization

/// A background check for nodes that still run although a recovery or a restore has excluded them.
///
/// A recovered node calls its former peers for as long as it keeps its previous data, and a restored
/// node for a week. The backup reports the other servers that it finds in a target. The call is a
/// join request that carries a proof of the server keys, which both clusters share. Both nodes
/// then raise an alarm. They keep serving, because only an administrator can decide which data to
/// discard. See `Specs/Formats/PeerLinks.md`.
package final class SplitBrainMonitor: Sendable {
    /// The time for which the alarm outlasts the last contact, in milliseconds.
    private static let alarmMilliseconds: UInt64 = 20_000
    /// The same for evidence in a backup target, which is read less often.
    private static let writerAlarmMilliseconds: UInt64 = 120_000
    /// The reply of a node that has verified the proof.
    static let acknowledgement = JoinReply.rejected("split brain")

    private struct State {
        /// The end of the alarm for each node of the other cluster, by its description.
        var contacts: [String: MonotonicTime] = [:]
        /// The former peers that have not answered the last call yet.
        var calling: Set<PeerKey> = []
        var isReported = false
    }

    private let state = Mutex(State())

    package init() {}

    /// The description of the split brain and its remedy, or nil if there is none.
    package var alarm: String? {
        let now = MonotonicTime.now
        let others = state.withLock { state in
            state.contacts = state.contacts.filter { now < $0.value }
            return state.contacts.keys.sorted()
        }
        guard !others.isEmpty else { return nil }
        return
            "Split brain: a restore or a recovery has divided the cluster, and the other part is "
            + "running: "
            + others.joined(separator: ", ")
            + ". The two parts cannot be merged. Stop one of them now. See "
            + "`warbler guide Failures#resolve-a-split-brain`."
    }

    /// Adds the alarm to `health`, and returns the check's jobs. They also run without a quorum.
    package func start(_ links: ClusterLinks, _ health: Health, _ logger: Logger) -> [Job] {
        health.follow(splitBrain: { [self] in alarm })
        return [
            Job("split-brain-calls", every: .seconds(5)) { [self] _ in callFormerPeers(links) },
            Job("split-brain-alarm", every: .seconds(1)) { [self] _ in logChange(to: logger) },
        ]
    }

    private func logChange(to logger: Logger) {
        let problem = alarm
        let wasReported = state.withLock { exchange(&$0.isReported, with: problem != nil) }
        if let problem, !wasReported {
            logger.log(
                .error,
                "split brain detected",
                [.code: LogValue(.clusterSplit), .reason: LogValue(problem)]
            )
        } else if problem == nil, wasReported {
            logger.log(.notice, "split brain no longer detected")
        }
    }

    /// Returns the reply to a call from a recovered node, or nil if `request` is not such a call.
    func answer(_ request: JoinRequest, from caller: PeerKey, _ links: ClusterLinks) -> JoinReply? {
        guard let proof = Self.proof(client: caller, server: links.key.peerKey, links),
            Cipher.constantTimeEquals(request.secret, proof)
        else { return nil }
        recordContact(with: "the recovered node at \(request.address.host)")
        return Self.acknowledgement
    }

    private func callFormerPeers(_ links: ClusterLinks) {
        // A machine that has joined the recovered cluster may have kept its key.
        let members = links.members.map(\.key)
        let restored = ((try? RestoreNotes.read(in: links.directory))?.nodesToCall(at: .now) ?? [])
            .compactMap { NamedPeer($0.node, $0.description, .member) }
        for former in RecoveredDirectory.formerPeers(in: links.directory) + restored {
            let server = former.peer.key
            guard let address = former.peer.address, !members.contains(server),
                let proof = Self.proof(client: links.key.peerKey, server: server, links),
                state.withLock({ $0.calling.insert(server).inserted })
            else { continue }
            // The empty host stands for the source address of the connection.
            let own = PeerAddress(host: "", port: ClusterLinks.defaultPort)
            let request = JoinRequest(secret: proof, address: own)
            Task { [self] in
                let reply = try? await JoinClient.send(
                    request,
                    at: address,
                    of: server,
                    with: links.key
                )
                if reply == Self.acknowledgement {
                    recordContact(with: "the former node \(former.name) at \(address)")
                }
                state.withLock { _ = $0.calling.remove(server) }
            }
        }
    }

    /// Raises the alarm because a backup target shows that another server is running.
    package func recordWriter(_ description: String) {
        recordContact(with: description, milliseconds: Self.writerAlarmMilliseconds)
    }

    private func recordContact(with other: String, milliseconds: UInt64 = alarmMilliseconds) {
        state.withLock { $0.contacts[other] = MonotonicTime.now.adding(milliseconds: milliseconds) }
    }

    /// Returns the MAC that proves knowledge of the server keys on one connection, or nil if this
    /// node has not loaded them.
    private static func proof(client: PeerKey, server: PeerKey, _ links: ClusterLinks) -> [UInt8]? {
        guard let node = links.state.withLock({ $0.node }),
            let secret = try? node.uncompromisedSecret(.tokenMAC)
        else { return nil }
        let key = Cipher.derive(from: secret, for: .recoveryProof)
        return Cipher.hmacSHA256(key: key, client.bytes + server.bytes)
    }
}
