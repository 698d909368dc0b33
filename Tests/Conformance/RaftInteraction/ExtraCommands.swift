import Primitives
import Raft
import RaftTestSupport

/// Additional commands that the etcd-io/raft data lack: reads, crashes, network faults and store
/// liveness. The files in `Scenarios` use them.
extension InteractionEnvironment {
    mutating func performExtraCommand(_ data: DataCase) throws {
        let numbers = data.words.compactMap { UInt64($0) }
        guard let first = numbers.first, nodes.indices.contains(Int(first) - 1) else {
            throw CommandError(text: "no node given")
        }
        let node = Int(first) - 1
        switch data.command {
        // `crash n`: node n loses its volatile state and restarts from its disk.
        case "crash": try crash(node)
        // `duplicate-msgs n`: all messages in flight to n from other nodes arrive twice.
        case "duplicate-msgs":
            for pending in inFlight where pending.to == nodes[node].id && !pending.isLocal {
                inFlight.append(pending)
            }
        // `reverse-msgs n`: all messages in flight to n from other nodes arrive in reverse order.
        case "reverse-msgs":
            let id = nodes[node].id
            let positions = inFlight.indices.filter {
                inFlight[$0].to == id && !inFlight[$0].isLocal
            }
            let reversed = positions.reversed().map { inFlight[$0] }
            for (position, pending) in zip(positions, reversed) { inFlight[position] = pending }
        // read-index n token
        case "read-index": nodes[node].raft.readIndex(token: numbers[1])
        // tick n count=k
        case "tick":
            for _ in 0..<(Int(data.values("count").first ?? "1") ?? 1) { nodes[node].raft.tick() }
        // support n given=(a,b) received=(c,d) ticks=k epoch=e
        case "support":
            func ids(_ key: String) -> [ReplicaID] {
                data.values(key).compactMap { UInt64($0).map { ReplicaID($0) } }
            }
            let ticks = UInt64(data.values("ticks").first ?? "10")!
            let epoch = UInt64(data.values("epoch").first ?? "1")!
            nodes[node].raft.support(
                SupportView(
                    given: ids("given").map { .init(to: $0, epoch: epoch) },
                    received: ids("received").map {
                        .init(by: $0, epoch: epoch, remainingTicks: ticks)
                    }
                )
            )
        default: throw CommandError(text: "unknown command \(data.command)")
        }
    }

    /// Crashes and restarts a node. The state machine is assumed to be as durable as the log.
    private mutating func crash(_ node: Int) throws {
        let old = nodes[node]
        let id = old.id
        inFlight.removeAll { $0.to == id && $0.isLocal }
        let newest = old.history.last!
        let log = old.raft.reader
        let raft = try RaftNode(
            settings: old.raft.settings,
            hardState: log.hardState,
            configuration: newest.configuration,
            applied: newest.index,
            log: log
        )
        nodes[node] = Node(raft: raft, history: old.history)
    }
}
