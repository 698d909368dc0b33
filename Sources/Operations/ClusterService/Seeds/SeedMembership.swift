package import Configuration
import Homeserver
package import Logging
import MultiRaft
import Observability
import Partitions
import PeerLinks
package import Platform
import Primitives
import Projections
import Synchronization

/// A background task that keeps the cluster's members in agreement with `cluster.seeds`.
///
/// It publishes this node's address, reports when the node is no longer joining, and retires members
/// that are neither listed nor running. `NodeAdmission.admitSeed` adds members.
package final class SeedMembership: Sendable {
    /// The interval at which the list and the secret are read again.
    private static let rereadSeconds: UInt64 = 5
    /// The time for which an unlisted node must be down before it is retired. It exceeds
    /// `rereadSeconds`, so that a node that is new to the list is not mistaken for an unlisted one.
    private static let retirementSeconds: UInt64 = 15
    private static let ticksPerSecond: UInt64 = 10

    private let view: ClusterView
    private let media: BlobReplicator
    private let health: Health
    private let logger: Logger
    private let reread: @Sendable () throws -> Configuration
    private let secondsRunning = Atomic<UInt64>(0)
    /// The value of `secondsRunning` at which this node first saw the row of each member.
    private let firstSeen = Mutex<[NodeID: UInt64]>([:])

    /// Creates the task, or returns nil if no seeds are configured.
    package init?(
        _ view: ClusterView,
        _ media: BlobReplicator,
        _ health: Health,
        _ logger: Logger,
        reread: @escaping @Sendable () throws -> Configuration
    ) {
        guard view.admission.seeds.withLock({ $0 }) != nil else { return nil }
        self.view = view
        self.media = media
        self.health = health
        self.logger = logger
        self.reread = reread
    }

    /// Reports the node as joining, and returns the task's jobs. The node must accept commands.
    package func start() -> [Job] {
        health.add(.joining)
        return [
            Job("seed-membership", every: .seconds(1)) { [self] _ in try tick() },
            Job("seed-list", every: .seconds(Self.rereadSeconds)) { [self] _ in try rereadSeeds() },
        ]
    }

    private func tick() throws {
        let seconds = secondsRunning.add(1, ordering: .relaxed).newValue
        if let seeds = view.admission.seeds.withLock({ $0 }) { try reconcile(seeds, seconds) }
    }

    private func rereadSeeds() throws {
        // The list takes effect at the next start if it was emptied.
        if let seeds = try SeedList(reread().cluster) {
            view.admission.seeds.withLock { $0 = seeds }
        }
    }

    private func reconcile(_ seeds: SeedList, _ seconds: UInt64) throws {
        let topology = view.node.topology
        // An outage of another region must not keep this node from becoming ready.
        guard let status = view.node.cluster(), status.awaited == 0,
            !status.withoutQuorum.contains(where: topology.followsControl)
        else { return }
        let rows = try view.node.view().reader(.control).nodes().filter { !$0.row.state.isRemoved }
        // A retired node that runs again before its removal takes back its name and address.
        guard let own = rows.first(where: { $0.id == status.own })?.row, seeds.contains(own),
            own.description.name != NodeAdmission.retiredName(of: status.own)
        else {
            return try publishAddress(seeds)
        }
        /// A node that has not been heard from may have joined a moment ago.
        func isLongDown(_ id: NodeID) -> Bool {
            let silent = status.nodes.first { $0.id == id }?.silentTicks
            let known = firstSeen.withLock { firstSeen in
                let since = firstSeen[id] ?? seconds
                firstSeen[id] = since
                return seconds - since
            }
            return (silent.map { $0 / Self.ticksPerSecond } ?? known) >= Self.retirementSeconds
        }
        func votes(_ id: NodeID) -> Int { status.nodes.first { $0.id == id }?.votes ?? 0 }

        // An orchestrator stops the next node as soon as this one is ready, so a replacement is not
        // ready until the votes of its predecessor have moved and it has the uploaded files.
        let staying = rows.filter { $0.row.state == .member && !isLongDown($0.id) }
        let voters = staying.count { votes($0.id) == status.groups.count }
        let hasVotesInPlace =
            topology.effectivePolicy == nil
            ? votes(status.own) == status.groups.count
                || voters >= Placement.voterCount(of: staying.count)
            : !status.isAwaitingVote(topology)
        let peers = rows.map(\.id).filter { $0 != status.own && status.isUp($0) }
        // The files come first: `catchUp` retries failed copies, and the votes wait for the files.
        if health.reasons.contains(.joining), media.catchUp(with: Set(peers)), hasVotesInPlace {
            health.remove(.joining)
        }

        guard view.node.partitions().contains(where: { $0.partition == .control && $0.isLeader })
        else { return }
        let addressesInUse = rows.filter { status.isUp($0.id) }.map(\.row.description.address)
        for (id, row) in rows where !status.isUp(id) {
            let address = row.description.address
            guard !seeds.contains(row) || addressesInUse.contains(address),
                address.isEmpty || isLongDown(id)
            else { continue }
            // Draining first replaces the vote in one step. After an immediate removal, the node
            // could not return to vote while the replacement catches up.
            guard row.state == .draining else {
                return try blocking { [admission = view.admission] in
                    try await admission.retire(id, row, seeds)
                }
            }
            guard votes(id) == 0 || seeds.addresses.count < 3,
                status.losingQuorum(without: id).isEmpty,
                try view.filesBehind(without: id, status, isPermanent: true) == nil
            else { continue }
            let event = AuditEvent("cluster.remove", subject: ByteString(row.description.name))
            try blocking { [admission = view.admission] in
                try await admission.perform(.changeNode(ChangeNode(id, .remove)), as: event)
            }
            return logger.log(.notice, "removed a node that is not a seed", [.node: LogValue(id)])
        }
    }

    /// Opens the cluster port and stores the address in the control partition.
    private func publishAddress(_ seeds: SeedList) throws {
        let own = try view.links.open(
            name: seeds.name(of: seeds.own),
            host: seeds.own.host,
            port: seeds.own.port
        )
        let description = NodeDescription(
            name: seeds.name(of: seeds.own),
            address: seeds.own.description,
            key: own.peer.key.bytes
        )
        try blocking { [admission = view.admission] in
            try await admission.perform(.changeNode(ChangeNode(own.peer.node, .join(description))))
        }
    }
}
