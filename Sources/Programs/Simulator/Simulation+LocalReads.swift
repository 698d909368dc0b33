import MatrixModel
import Primitives
import Projections
import Raft

/// Local reads, which a multi-region cluster serves without a read barrier if it can.
extension Simulation {
    /// Records a write that a node has acknowledged to a client, and reads it back immediately.
    func readBack(_ operation: Client.ClientOperation, at index: LogIndex, by client: Int) throws {
        let number = population.clients[client].node
        let replica = LocalReadHistory.Replica(node: number, slot: slots[operation.partition])
        localReads.recordWrite(index, by: client, at: replica, time: now)
        try readLocally(operation.partition, at: number, by: client)
    }

    /// Starts a local read of a data partition, and records what the read must contain.
    func readLocally(_ partition: PartitionID, at number: Int, by client: Int) throws {
        guard let process = nodes[number].process, let readPath = process.readPath,
            nodes[number].pausedUntil <= now
        else { return }
        let replica = LocalReadHistory.Replica(node: number, slot: slots[partition])
        let read = NodeOutput.LocalRead(
            partition: partition,
            user: population.clients[client].user,
            began: now,
            ownWrite: localReads.lastWrite(by: client, at: replica),
            oldWrite: localReads.lastOldWrite(in: replica.slot, at: now)
        )
        readPath.start(read, of: population.anyRoomID(in: partition))
        // A read without a barrier has completed, and must be checked before the node applies more.
        try take(process.takeOutput(), from: number)
        wake(number)
    }

    func check(_ read: NodeOutput.LocalRead, at number: Int) throws(Violation) {
        let replica = LocalReadHistory.Replica(node: number, slot: slots[read.partition])
        report.requests += 1
        guard !localReads.wasCutOff(replica, during: read.began...now) else { return }
        if read.began == now { report.localReads += 1 }
        let applied = nodes[number].applied[replica.slot]
        guard applied < max(read.ownWrite, read.oldWrite) else { return }
        let served =
            "node \(nodes[number].id) served a read of \(read.partition) to \(read.user) at "
            + "\(applied), started at \(Span.text(read.began))"
        guard applied >= read.ownWrite else {
            throw Violation(
                "a local read contains the user's writes through the same node",
                "\(served), but had acknowledged \(read.ownWrite) to that user"
            )
        }
        throw Violation(
            "a local read contains all writes that are older than one second",
            "\(served), but \(read.oldWrite) had been acknowledged a second earlier"
        )
    }

    /// Records which nodes cannot reach a majority of which partitions, ten times per second.
    func sampleConnectivity() {
        events.add(.sampleConnectivity, at: now + Span.milliseconds(100))
        let responds = nodes.enumerated().map { number, node in
            node.process?.readPath != nil && !mayBeFenced(number)
                && max(node.pausedUntil, node.schedulerHangsUntil, node.messagesHeldUntil) <= now
        }
        guard responds.contains(false) || network.hasCuts else { return }
        for (number, node) in nodes.enumerated() {
            let reached = nodes.indices.map { other in
                responds[number] && responds[other] && network.isIntact(between: number, and: other)
            }
            for slot in histories.indices {
                // The node counts the voters that it knows, which may be out of date. While it
                // installs a Raft snapshot, it knows later voters than it has applied.
                let known =
                    [node.disk.durable[slot].members(at: node.applied[slot])]
                    + histories[slot].members(after: node.applied[slot])
                // They may include the node's own former replica, which is lost.
                let own = node.disk.durable[slot].replica
                let hasQuorum = known.allSatisfy { members in
                    members.isMajority {
                        reached[$0.machine] && ($0.machine != number || $0 == own)
                    }
                }
                guard !hasQuorum || !responds[number] || histories[slot].isRestarting else {
                    continue
                }
                localReads.recordOutage(
                    of: .init(node: number, slot: slot),
                    at: now,
                    isFenced: recovery.stage == .recovering
                )
            }
        }
    }
}
