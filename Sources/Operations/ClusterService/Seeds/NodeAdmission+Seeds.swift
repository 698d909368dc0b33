import Commands
import Encryption
import Homeserver
import Logging
import MatrixModel
import MultiRaft
import Observability
import Partitions
import PeerLinks
import Platform
import Primitives
import Projections
import Synchronization

/// The member's side of unattended bootstrap.
extension NodeAdmission {
    /// The lifetime of the token that stands for a proof of the join secret, in milliseconds.
    private static var seedTokenLifetime: UInt64 { 60_000 }

    /// Handles a query or a join request in a cluster that has seeds. Called on an event loop.
    func admitSeed(
        _ request: JoinRequest,
        _ machine: PeerKey,
        _ seeds: SeedList,
        _ reply: @escaping @Sendable (JoinReply) -> Void
    ) {
        guard seeds.verify(.join, in: request, client: machine, server: links.key.peerKey) else {
            let claim: SeedList.Claim =
                links.members.contains { $0.key == machine } ? .peer : .member
            return reply(
                seeds.reply(claim, to: request, client: machine, server: links.key.peerKey)
            )
        }
        let address = request.address
        guard seeds.addresses.contains(address), address != seeds.own else {
            return reply(
                .rejected("\(address) is not another entry of `cluster.seeds` on \(seeds.own)")
            )
        }
        guard !hasSeedConflict.withLock({ $0 }) else {
            return reply(.retryLater("the seeds belong to different clusters"))
        }
        let name = seeds.name(of: address)
        Task { [self] in
            guard let node = links.state.withLock({ $0.node }), let status = node.cluster(),
                status.withoutQuorum.isEmpty
            else { return reply(.retryLater("the cluster has no quorum")) }
            // The probe also shows that the previous holder of the address no longer has it.
            if let failure = await JoinClient.probe(at: address, of: machine, with: links.key) {
                return reply(.retryLater("\(seeds.own) cannot connect to \(address): \(failure)"))
            }
            let hash = Cipher.sha256(request.secret)
            do {
                guard seeds.isCurrent(try await Self.joinCredentials(of: node)) else {
                    return reply(
                        .rejected(
                            "The join secret was revoked because a node was compromised. Run "
                                + "`warbler keys rotate --join-secret`, and install the new "
                                + "secret on every node."
                        )
                    )
                }
                let rows = try node.view().reader(.control).nodes()
                    .filter { !$0.row.state.isRemoved }
                if !rows.contains(where: { $0.row.description.key == machine.bytes }) {
                    for (id, row) in rows {
                        let holdsName = row.description.name == name && !seeds.contains(row)
                        guard holdsName || row.description.address == address.description else {
                            continue
                        }
                        guard !status.isUp(id) else {
                            return reply(.retryLater("the previous node \(name) is still up"))
                        }
                        try await retire(id, row, seeds)
                    }
                    let expiry = WallTime.now.adding(milliseconds: Self.seedTokenLifetime)
                    let token = JoinToken(hash: hash, expiresAt: expiry)
                    try await perform(
                        .setJoinToken(SetJoinToken(name: name, token: token))
                    )
                }
            } catch { return reply(.retryLater((error as? MatrixError)?.message ?? "\(error)")) }
            admit(hash, machine, request, node, reply)
        }
    }

    /// Returns the name that marks a member as retired, unlike one that an administrator drained.
    static func retiredName(of id: NodeID) -> String { "retired-\(id)" }

    /// Frees the name of a member that is down, and its address if a seed needs it, and drains the
    /// member. `SeedMembership` removes the member after other nodes have taken over.
    func retire(_ id: NodeID, _ row: NodeRow, _ seeds: SeedList) async throws {
        var description = row.description
        description.name = Self.retiredName(of: id)
        if seeds.contains(row) { description.address = "" }
        try await perform(.changeNode(ChangeNode(id, .join(description))))
        let event = AuditEvent("cluster.drain", subject: ByteString(row.description.name))
        try await perform(.changeNode(ChangeNode(id, .drain)), as: event)
    }

    /// Executes a command in the control partition, with an audit entry if `event` is given.
    func perform(_ action: Command.Action, as event: AuditEvent? = nil) async throws {
        guard let commands = recorder.withLock({ $0 }) else { throw Health.withoutQuorum }
        guard let event else { return _ = try await commands.perform(action, in: .control) }
        _ = try await commands.submitWithRetries {
            commands.submit(action, as: event, $0)
        }
    }
}
