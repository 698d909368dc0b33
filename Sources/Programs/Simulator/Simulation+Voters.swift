import MessageLog
import MultiRaft
import Partitions
import Primitives
import Raft

/// Checks that a replica votes only while its node has everything that a voter must have.
extension Simulation {
    // MARK: Uploaded files

    /// Reports the uploaded files of a node that has become ready. A node with a new disk copies
    /// the files first, which takes up to four seconds.
    func startCopyingFiles(_ number: Int) {
        let node = nodes[number]
        let delay = node.disk.hasFiles ? 0 : now % Span.seconds(4)
        events.add(.filesCopied(node: number, epoch: node.processEpoch), at: now + delay)
    }

    func finishCopyingFiles(_ number: Int, _ epoch: UInt64) {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch else { return }
        node.disk.hasFiles = true
        process.node.updateHasFiles(true)
    }

    func checkFilesOfVoters(in slot: Int) throws(Violation) {
        for node in nodes
        where !node.disk.hasFiles && histories[slot].isVoter(node.disk.durable[slot]) {
            throw Violation(
                "a node becomes a voter only after it has copied the uploaded files",
                "node \(node.id) has no files, but the members of \(slots.partitions[slot]) are "
                    + "\(histories[slot].members)"
            )
        }
    }

    // MARK: Discarded replicas

    /// Makes a follower conclude that its log has lost acknowledged entries. The node loses power
    /// soon afterwards, usually before the replacement of the replica exists.
    func beginDiscard(_ fault: Fault, at number: Int) {
        let node = nodes[number]
        let candidates = histories.indices.filter { slot in
            !PartitionFault.isVital(slots.partitions[slot])
                && histories[slot].leader.map { $0.replica.node != node.id } == true
        }
        guard node.process?.readPath != nil, !candidates.isEmpty else {
            return
        }
        let slot = candidates[Int(fault.choice >> 48) % candidates.count]
        guard discardReplica(in: slot, at: number) else { return }
        activeFaults[fault.number] = .discarded(node: number)
        events.add(.faultEnds(fault.number), at: now + Span.milliseconds(300))
    }

    /// Sends a follower a commit index beyond its log. Returns false if that is impossible.
    func discardReplica(in slot: Int, at number: Int) -> Bool {
        let node = nodes[number]
        let replica = node.disk.durable[slot].replica
        guard let process = node.process, let leader = histories[slot].leader, replica != .none
        else { return false }
        var message = Message(.heartbeat, from: leader.replica, to: replica, term: leader.term)
        message.commit = histories[slot].lastCommitted.advanced(by: 1_000_000)
        process.node.receive(.raft(slots.partitions[slot], message))
        wake(number)
        note("replica \(replica) of \(slots.partitions[slot]) is discarded")
        node.discarded = (slot, replica)
        lastNodeWithLoss = number
        report.faults += 1
        return true
    }

    /// Treats a discarded replica as lost from now on, if the node has had time to record the
    /// decision. Call this before the process ends.
    func settleDiscard(at node: SimulatedNode) {
        guard let (slot, replica) = node.discarded, node.disk.durable[slot].replica == replica
        else { return }
        let partition = slots.partitions[slot]
        let isDue = node.process.map { process in
            process.stepped.isStorageIdle
                && process.node.faults.contains { $0.partition == partition }
        }
        let recorded = node.disk.watermark?.entry(for: partition)?.hardState.replica ?? replica
        guard isDue == true || recorded > replica else { return }
        histories[slot].expectLoss(of: node.disk.durable[slot])
        node.disk.durable[slot].lose(.discarded)
    }
}
