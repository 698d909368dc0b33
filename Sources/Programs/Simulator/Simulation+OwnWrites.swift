import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// The read-your-writes check: an acknowledged write must appear in the user's next `/sync`
/// response.
extension Simulation {
    /// The time after which a sync stops waiting for other nodes and returns what it has.
    private static var confirmationTimeout: UInt64 { Span.milliseconds(1_900) }
    /// The maximum time that a response waits for other partitions to apply the command's effects.
    private static var propagationTimeout: UInt64 { Span.milliseconds(900) }

    /// Records the write that a client expects to see after its operation was acknowledged.
    func expect(_ operation: Client.ClientOperation, _ result: CommandResult, of number: Int) {
        guard let syncClient = population.clients[number].syncClient else { return }
        let write: OwnWrites.Write
        switch (operation.goal, result) {
        case (.message(let room, _), .event(let id)):
            // A room that the account does not list yet is sent in full later.
            let roomID = population.rooms[room].id
            guard syncClient.rooms[roomID] != nil else { return }
            write = .event(id, room: roomID)
        case (.join(let room), _), (.room(let room), _):
            // The user's account partition determines whether a room appears in a sync.
            guard now - operation.submittedAt < Self.propagationTimeout,
                isLed(operation.partition, in: operation.leaderTerm)
            else {
                return
            }
            write = .room(population.rooms[room].id)
        // The value written is the number of operations before this one.
        case (.accountData, _): write = .accountData(population.clients[number].operationCount - 1)
        default: return
        }
        let origin = OwnWrites.Origin(node: population.clients[number].node, time: now)
        population.clients[number].syncClient?.add(write, began: operation.began, origin: origin)
    }

    /// Returns whether the partition still has its leader of the given term.
    ///
    /// A leader that steps down stops waiting for other partitions to apply its messages. The entry
    /// remains, and the next leader delivers them.
    private func isLed(_ partition: PartitionID, in expectedTerm: Term?) -> Bool {
        guard let (leader, term) = histories[slots[partition]].leader, term == expectedTerm else {
            return false
        }
        let statuses = nodes[Int(leader.node.raw) - 1].process?.stepped.partitionStatuses() ?? []
        return statuses.contains { $0.partition == partition && $0.isLeader }
    }

    /// Checks the `/sync` response that a client has just processed.
    func checkOwnWrites(in response: NodeOutput.Sync) throws {
        let number = response.client
        guard let syncClient = population.clients[number].syncClient else { return }
        let writes = syncClient.ownWrites
        guard now - writes.pollStart < Self.confirmationTimeout, !writes.missing.isEmpty else {
            return
        }
        let user = population.clients[number].user
        let missing = writes.missing.filter { write in
            if case .event(let event, _) = write, retention.expired.contains(event) { return false }
            let home =
                switch write {
                case .event(_, let room), .room(let room): map.partition(of: room)
                case .accountData: self.partition(of: user)
                }
            guard !response.withheld.contains(home) else { return false }
            guard options.regions != nil else { return true }
            let isCutOff = [home, self.partition(of: user)].contains { partition in
                let replica = LocalReadHistory.Replica(
                    node: syncClient.node,
                    slot: slots[partition]
                )
                return localReads.wasCutOff(replica, during: writes.pollStart...now)
            }
            return !isCutOff && writes.isDueLocally(write, at: syncClient.node)
        }
        guard let first = missing.first else { return }
        throw Violation(
            "clients read their own writes",
            "the sync of \(user) on node \(response.node), started at "
                + "\(Span.text(writes.pollStart)), omitted the acknowledged write \(first)"
        )
    }
}
