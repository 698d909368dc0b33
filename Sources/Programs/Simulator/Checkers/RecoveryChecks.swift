import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import Raft

/// The checks of a region's recovery, and the removal of lost entries from the other checkers.
extension Simulation {
    /// Follows a committed entry.
    func observeRecovery(in entry: ApplyInput, of partition: PartitionID) throws {
        guard options.recovery != nil else { return }
        if entry.restart != nil {
            note("\(partition) was restarted at \(entry.index)")
            recovery.newSteps += 1
            forgetLostWrites(in: partition)
        }
        for fact in entry.facts {
            switch fact {
            case .commandCompleted
            where histories[slots[partition]].members.voters.count < 3
                && !histories[slots[partition]].isRestarting
                && entry.index > histories[slots[partition]].membersSince:
                throw Violation(
                    "a write needs three voters",
                    "entry \(entry.index) of \(partition)"
                )
            case .regionRecoverySet(let set): try observe(set.row)
            case .roomCreated(let room): try check(room.keyID, of: room.roomID.raw, in: partition)
            // The deactivated account that replaces a lost one has no credentials, and the old key.
            case .accountCreated(let user) where !user.encryptedCredentials.isEmpty:
                try check(user.keyID, of: user.userID.raw, in: partition)
            default: break
            }
        }
    }

    /// Checks that a survivor which has confirmed the fence does not respond to a fenced leader.
    func checkFence(_ message: Message) throws(Violation) {
        guard recovery.fences[message.from.node]?.contains(message.to.node) == true,
            message.kind == .appendResponse, !message.rejects
        else { return }
        throw Violation(
            "no survivor accepts an entry from a fenced node",
            "\(message.from) acknowledged entry \(message.index) to \(message.to)"
        )
    }

    private func check(_ key: UInt64, of owner: String, in partition: PartitionID) throws {
        // A surviving entry that the lost region had overwritten may share a key with its successor.
        guard let earlier = recovery.keyOwners.updateValue(owner, forKey: key),
            !histories[slots[partition]].isRestarting, earlier != owner
        else { return }
        throw Violation("no key is allocated twice", "\(earlier) and \(owner) have the key \(key)")
    }

    private func observe(_ row: RegionRecoveryRow) throws {
        note("recovery \(row.number) is \(row.phase) and awaits \(row.awaited)")
        let hasChosen = row.phase == .restarting && recovery.row?.phase == .fencing
        recovery.row = row
        recovery.newSteps += 1
        for node in row.survivors where row.phase > .fencing || !row.awaited.contains(node) {
            recovery.fences[node] = row.rejected
        }
        guard hasChosen else { return }
        guard row.partitions == map.reservedBlock(options.recovery?.region ?? 0) else {
            throw Violation("exactly the groups without a quorum restart", "\(row.partitions) do")
        }
        for number in recovery.doomed { nodes[number].state = .decommissioned }
        for client in population.clients {
            if !nodes[client.node].state.isPresent {
                // A response that is still in flight may refer to a lost entry.
                population.clients[client.number].startAttempt()
                timeOut(client.number, population.clients[client.number].operation?.attempt ?? 0)
            }
            if let node = client.syncClient?.node, !nodes[node].state.isPresent {
                events.add(.poll(client: client.number), at: now)
            }
        }
        for partition in row.partitions { try abandonLostEntries(of: partition) }
    }

    /// Shortens the history of a partition to the entries that a survivor has applied or knows to be
    /// committed. The usual checks then show that none of those entries is lost.
    private func abandonLostEntries(of partition: PartitionID) throws {
        let slot = slots[partition]
        let known = present.map { number in
            let disk = nodes[number].disk.durable[slot]
            let applied = recovery.applied[.init(node: number, slot: slot)] ?? .zero
            return max(applied, disk.committed, LogIndex(disk.base))
        }
        let end = min(known.max() ?? .zero, histories[slot].lastCommitted)
        note(
            "the survivors have \(end) of \(histories[slot].lastCommitted) entries of \(partition)"
        )
        recovery.restarted.insert(partition)
        let cut = recovery.row?.group(partition)?.commits.last ?? end
        for number in recovery.halted.sorted() where present.contains(number) {
            guard let applied = recovery.applied[.init(node: number, slot: slot)], applied > cut
            else { continue }
            recovery.forgottenCommits.append((number, partition, cut.next...applied))
        }
        histories[slot].beginRestart(after: end, survivors: present)
        try references[slot].truncate(after: end)
        localReads.forgetWrites(in: slot, after: end)
        retention = RetentionChecker()
        for entry in references.flatMap(\.entries) { try retention.observe(entry) }
    }

    /// Makes the clients forget the acknowledged writes that the restarted log lacks. The users whose
    /// accounts are in the partition log in again.
    private func forgetLostWrites(in partition: PartitionID) {
        var kept: Set<CommandID> = []
        for case .commandCompleted(let one) in references[slots[partition]].entries.flatMap(\.facts)
        {
            kept.insert(one.command)
        }
        report.lostWrites += population.forgetWrites(in: partition, except: kept)
        let signedOut = population.clients.filter { self.partition(of: $0.user) == partition }
        for client in signedOut { population.signOut(client.number) }
        for client in population.clients {
            population.clients[client.number].syncClient?.forgetOwnWrites()
            let isObsolete =
                switch client.operation?.goal {
                case nil: false
                case _ where client.isSignedOut: true
                case .join(let room)?: !population.rooms[room].isOpen
                case .message(let room, _)?: !client.rooms.contains(room)
                case .claim(let other)?, .toDeviceMessage(let other, _)?:
                    population.clients[other].isSignedOut
                default: false
                }
            guard isObsolete, let operation = client.operation else { continue }
            if case .join = operation.goal {
                recovery.abandonedJoins.append(
                    (client.number, operation.goal, operation.command.id)
                )
            }
            population.clients[client.number].operation = nil
            events.add(.client(client.number), at: now)
        }
    }
}
