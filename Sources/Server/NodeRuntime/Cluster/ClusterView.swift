package import AdminDefinitions
package import AdminProtocol
package import Homeserver
import Keyspace
import MultiRaft
package import Partitions
import PeerLinks
package import Primitives

/// What an operator asks about the cluster, answered from what this node knows: a cluster without a quorum
/// is when people need it most.
package struct ClusterView: Sendable {
    package let node: RocksNode
    package let links: ClusterLinks

    package init(node: RocksNode, links: ClusterLinks) {
        self.node = node
        self.links = links
    }

    private static var ticksPerSecond: UInt64 { 10 }

    /// A node with its row, if it has one: the founder of a cluster of one has none.
    package struct Known {
        package var id: NodeID
        package var row: NodeRow?
        package var name: String { row.map(\.description.name) ?? "node-\(id)" }
    }

    package func picture() throws(AdminFailure) -> ClusterPicture {
        guard let picture = node.cluster() else {
            throw AdminFailure(
                code: "E-NODE-REPLAY",
                message:
                    "The node is still starting and has not loaded the cluster membership. Try again shortly."
            )
        }
        return picture
    }

    func nodes(_ picture: ClusterPicture) throws(AdminFailure) -> [Known] {
        let rows: [(id: NodeID, row: NodeRow)]
        do { rows = try node.storedView().reader(.control).nodes() } catch {
            throw AdminFailure(code: "E-DISK-CORRUPT", message: "\(error)")
        }
        let others = picture.nodes.filter { seen in !rows.contains { $0.id == seen.id } }
        return
            (rows.filter { $0.row.standing != .erased }.map { Known(id: $0.id, row: $0.row) }
            + others.map { Known(id: $0.id) }).sorted { $0.id < $1.id }
    }

    /// By its name, or by its number.
    package func find(_ name: String, _ picture: ClusterPicture) throws(AdminFailure) -> Known {
        let nodes = try nodes(picture).filter { $0.row?.standing != .removed }
        let id = NodeName.find(name, among: nodes.map { ($0.id, $0.name) })
        guard let found = nodes.first(where: { $0.id == id }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "Node \(name) does not exist. The cluster has these nodes: "
                    + nodes.map(\.name).joined(separator: ", ") + "."
            )
        }
        return found
    }

    /// Returns the `cluster` section of `warbler status`, without contacting other nodes.
    package func summary() throws(AdminFailure) -> AdminValue {
        let picture = try picture()
        let members = try nodes(picture).filter { $0.row?.standing != .removed }
        let own = members.first { $0.id == picture.own } ?? Known(id: picture.own)
        // The quorums are unknown until this node has received all its replicas.
        func ifKnown(_ count: Int) -> AdminValue {
            picture.awaited == 0 ? .integer(Int64(count)) : .null
        }
        return [
            "node": .string(own.name),
            "nodes": .integer(Int64(members.count)),
            "nodes_up": .integer(Int64(members.count { picture.isUp($0.id) })),
            "partitions": .integer(Int64(node.map.groups.count)),
            "partitions_available": ifKnown(picture.groups.count - picture.withoutQuorum.count),
            "partitions_led": .integer(Int64(picture.nodes.first { $0.id == own.id }?.leads ?? 0)),
            "failure_tolerance": ifKnown(max(0, picture.failuresLeft)),
        ]
    }

    package func status() throws(AdminFailure) -> AdminValue {
        let picture = try picture()
        let nodes = try nodes(picture)
        let own = nodes.first { $0.id == picture.own }?.name ?? "node-\(picture.own)"
        let members = nodes.filter { $0.row?.standing != .removed }
        let up = members.count { picture.isUp($0.id) }
        let lost = picture.withoutQuorum.count
        let settings = links.compareSettings()
        let missing = filesMissing(picture)
        let record = record(members)
        let next =
            missing.values.contains { $0 > 0 } && members.count > 2 && members.count == up
            ? "Wait until no media files are missing before you remove a node."
            : advice(picture, members)
        return [
            "reported_by": .string(own),
            "nodes_up": .string("\(up) of \(members.count)"),
            "quorum": .string(
                lost > 0
                    ? "no: \(lost) of \(picture.groups.count) partitions have no quorum"
                    : picture.awaited == 0
                        ? "yes"
                        : "unknown: this node has not received \(picture.awaited) of its replicas yet"
            ),
            "failure_tolerance": picture.awaited > 0
                ? "unknown" : .integer(Int64(max(0, picture.failuresLeft))),
            "audit_log": .string(record.text),
            "next_step": .string(lost > 0 ? next : record.advice ?? next),
            "config_differences": settings.differences.isEmpty
                ? .string(
                    settings.unheard.isEmpty
                        ? "none"
                        : "unknown: \(settings.unheard.joined(separator: ", ")) did not respond"
                ) : .array(settings.differences.map { .string($0) }),
            "nodes": .array(
                nodes.map { node in
                    let files = missing[node.id].map { AdminValue.integer(Int64($0)) } ?? "unknown"
                    let line = line(node, picture).object ?? []
                    return .object(line + [.init("files_missing", files)])
                }
            ),
        ]
    }

    package func show(_ request: NameRequest) throws(AdminFailure) -> AdminValue {
        let picture = try picture()
        return line(try find(request.name, picture), picture)
    }

    /// Addresses of this node, or of any with `NAME=` before them, for when machines got others. It needs nobody's
    /// consent: without them, there may be no quorum.
    package func move(_ request: NodeAddressRequest) throws(AdminFailure) -> AdminValue {
        var places: [ClusterLinks.Place] = []
        for text in request.addresses {
            let words = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard let last = words.last, let (host, port) = PeerAddress.parts(of: last) else {
                throw .badArgument("Invalid address \(text). Use the form [NAME=]HOST[:PORT].")
            }
            places.append(
                ClusterLinks.Place(name: words.count > 1 ? words[0] : nil, host: host, port: port)
            )
        }
        guard !places.isEmpty else { throw .badArgument("Specify at least one address.") }
        do { try links.move(places) } catch {
            let failure = StartFailure(error)
            throw AdminFailure(code: failure.code, message: failure.message)
        }
        return [
            "address": .string(links.own?.peer.address?.description ?? ""),
            "next_step": "Wait a few seconds, then run `warbler cluster status`.",
        ]
    }

    private func line(_ node: Known, _ picture: ClusterPicture) -> AdminValue {
        let seen = picture.nodes.first { $0.id == node.id }
        let silence = seen?.silentTicks.map { $0 / Self.ticksPerSecond }
        let state =
            switch node.row?.standing {
            case .removed: "removed"
            case _ where picture.isUp(node.id): node.row?.standing == .draining ? "draining" : "up"
            default: silence.map { "down for \($0)s" } ?? "unknown"
            }
        return [
            "name": .string(node.name),
            "id": .integer(Int64(node.id.raw)),
            "state": .string(state),
            "voter_count": .integer(Int64(seen?.votes ?? 0)),
            "leader_count": .integer(Int64(seen?.leads ?? 0)),
            "lag_entries": node.id == picture.own
                ? 0 : seen?.behind.map { .integer(Int64($0)) } ?? "unknown",
            "disk": .string(seen.map { $0.space == .enough ? "ok" : "nearly full" } ?? "unknown"),
            "address": node.row.map { .string($0.description.address) } ?? .null,
        ]
    }

    private func advice(_ picture: ClusterPicture, _ nodes: [Known]) -> String {
        let down = nodes.filter { !picture.isUp($0.id) }
        if let first = down.first {
            // Whoever waits for its own copies is hardly the one to judge the others.
            guard picture.awaited == 0 else {
                return
                    "Check that node \(first.name) is running and that it and this node can connect to each other."
            }
            return picture.withoutQuorum.isEmpty
                ? "Start node \(first.name), or remove it if it is permanently lost."
                : "Start node \(first.name). If a majority of the nodes is permanently lost, run `warbler cluster recover`."
        }
        // Others are up, and have lost what they had promised.
        if !picture.withoutQuorum.isEmpty {
            return "Too few intact replicas remain for a quorum. Run `warbler cluster recover`."
        }
        guard picture.awaited == 0 else {
            return "Wait until this node has received its replicas. If it makes no progress, run "
                + "`warbler cluster status` on another node."
        }
        if let full = picture.nodes.first(where: { $0.space != .enough }),
            let node = nodes.first(where: { $0.id == full.id })
        {
            return "Free disk space on node \(node.name). The node exits when its disk is full."
        }
        switch nodes.count {
        case 1: return "For high availability, add two nodes with `warbler cluster add NAME`."
        case 2:
            return "To tolerate a node failure, add a third node with `warbler cluster add NAME`."
        default:
            // Whoever is new or comes back votes once it has the log.
            let staying = nodes.count { $0.row?.standing == .member }
            return staying > 2 && picture.failuresLeft < 1
                ? "Wait until the new nodes have caught up and become voters." : "none"
        }
    }

    package func canStop(_ request: CanStopRequest) throws(AdminFailure) -> AdminValue {
        let picture = try picture()
        let node =
            try (request.name == "" ? nil : request.name).map { name throws(AdminFailure) in
                try find(name, picture)
            } ?? Known(id: picture.own)
        guard picture.awaited == 0 else {
            throw AdminFailure(
                code: "E-CLUSTER-QUORUM",
                message:
                    "This node is still receiving its replicas. Run the command on another node."
            )
        }
        let lost = picture.withoutQuorum
        guard lost.isEmpty else {
            throw AdminFailure(
                code: "E-CLUSTER-QUORUM",
                message:
                    "Do not stop the node: \(lost.count) of \(picture.groups.count) partitions already have no quorum."
            )
        }
        let losing = picture.losingQuorum(without: node.id)
        guard losing.isEmpty else {
            throw AdminFailure(
                code: "E-CLUSTER-QUORUM",
                message:
                    "Do not stop the node: \(losing.count) of \(picture.groups.count) partitions would lose "
                    + "their quorum."
            )
        }
        if let files = try filesBehind(without: node.id, picture, isForGood: false) {
            throw AdminFailure(
                code: "E-CLUSTER-MEDIA",
                message: "Do not stop the node: some media would become unavailable. \(files.text)"
            )
        }
        return ["can_stop": true]
    }
}
