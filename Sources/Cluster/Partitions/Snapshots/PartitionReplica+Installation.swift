import Homeserver
import KeyValue
import MessageLog
import Primitives
import Raft
import RaftSnapshots

/// The progress of replacing a replica's log and rows with a Raft snapshot from another node.
enum Installation: Sendable {
    /// The node is downloading the snapshot. The message is the leader's latest offer.
    indirect case downloading(Message)
    /// The snapshot is ready, and waits for an offer in the current term.
    case loaded(LoadedSnapshot)
    /// Raft has accepted the snapshot, and the write that replaces the log is not durable yet.
    case writing(LoadedSnapshot)

    /// The snapshot that is replacing the log.
    var accepted: LoadedSnapshot? {
        if case .writing(let loaded) = self { loaded } else { nil }
    }
}

/// Installs Raft snapshots on a follower.
///
/// The replica holds the leader's `snapshot` message back until the rows are loaded. One write then
/// replaces the log and the current snapshot, and the replica switches to the new rows once that
/// write is durable. After an earlier crash it continues with its old log and rows.
///
/// - SeeAlso: Ongaro, "Consensus: Bridging Theory and Practice", section 5.1.
extension PartitionReplica {
    /// Passes a message to Raft, unless it offers a Raft snapshot that must be downloaded first.
    mutating func receive(_ message: Message, _ output: inout SchedulerOutput) throws {
        guard message.kind == .snapshot, id != .keys, let metadata = message.snapshot else {
            return try step(message)
        }
        guard message.to == raft.id, message.term >= raft.term, raft.acceptsEntries,
            needsSnapshot(at: metadata.id)
        else { return try step(message) }
        guard let offer = try? SnapshotOffer(versioned: metadata.context[...]),
            offer.tail.index == metadata.index, offer.tail.term == metadata.term,
            metadata.configuration.contains(raft.id), raft.hasPassedRollbackCheck
        else { return }
        noteCatchUpTarget(offer.committed)
        switch installation {
        case .writing?: break
        case .loaded(let loaded)?: try install(loaded, offeredBy: message)
        case .downloading(let known)? where known.term > message.term: break
        case .downloading?, nil:
            installation = .downloading(message)
            let leader = message.from.node
            let others = Set(metadata.configuration.members.map(\.node))
                .subtracting([leader, raft.id.node])
            output.snapshotDemands.append(
                SnapshotDemand(
                    partition: id,
                    replica: raft.id,
                    offer: offer,
                    sources: [leader] + others.sorted()
                )
            )
        }
    }

    /// Installs a snapshot that the node has downloaded, if the replica still needs it.
    mutating func receive(_ loaded: LoadedSnapshot) throws {
        guard loaded.replica == raft.id, case .downloading(let offer)? = installation else {
            return
        }
        if mayLoadAbandonedSnapshot {
            // The download may have begun before the fence, and contain entries that are now lost.
            let offered = try? SnapshotOffer(versioned: (offer.snapshot?.context ?? [])[...])
            guard offered?.digest == loaded.snapshot.digest else { return installation = nil }
            mayLoadAbandonedSnapshot = false
        }
        installation = .loaded(loaded)
        try install(loaded, offeredBy: offer)
    }

    private func needsSnapshot(at entry: EntryID) -> Bool {
        entry.index > raft.commitIndex && !raft.contains(entry)
    }

    /// Passes the leader's offer to Raft with the loaded snapshot, which may be older than the one
    /// offered.
    private mutating func install(_ loaded: LoadedSnapshot, offeredBy offer: Message) throws {
        let tail = loaded.snapshot.tail
        guard offer.term >= raft.term, let offered = offer.snapshot else { return }
        installation = nil
        // The response confirms the leader's log up to the loaded snapshot. Only the entries up to
        // the leader's own snapshot are certain to be the committed ones.
        guard tail.index <= offered.index,
            needsSnapshot(at: EntryID(term: tail.term, index: tail.index))
        else { return }
        var message = offer
        message.snapshot = SnapshotMetadata(
            index: tail.index,
            term: tail.term,
            configuration: offered.configuration,
            context: tail.row
        )
        try step(message)
        if raft.commitIndex == tail.index { installation = .writing(loaded) }
    }

    /// Makes the accepted snapshot the current one, in the batch that replaces the log.
    mutating func writeInstallation(into log: inout LogBatch) {
        guard let snapshot = installation?.accepted?.snapshot else { return }
        #if PLANTED_BUGS
        if PlantedBug.installationNotStored.isActive { return }
        #endif
        RaftSnapshotStore.makeCurrent(snapshot, into: &log.rows)
        raft.reader.currentSnapshot = snapshot
        snapshotting = SnapshotTaking(completedCount: snapshotting.completedCount)
    }

    /// Switches to the rows of the accepted snapshot if `append` made it durable. Discards a
    /// snapshot that the log has overtaken.
    mutating func finishInstallation(_ append: UnsyncedAppend, _ output: inout SchedulerOutput) {
        switch installation {
        case .loaded(let loaded)? where loaded.snapshot.index <= raft.commitIndex:
            installation = nil
        case .writing(let loaded)? where append.acknowledgement.description.snapshot != nil:
            installation = nil
            let space = decider.space
            decider = loaded.decider
            decider.space = space
            projector = loaded.projector
            comparison = RowComparison()
            // Only a successor returns a withheld partition to service.
            if !discarding.isWithheld { discarding.verdict = nil }
            applied = loaded.snapshot.index
            visible = applied
            // The offer had the leader's members, but later entries change those of the snapshot.
            adopt(loaded.members, restarted: loaded.restartNumber)
            raft.repaired()
            output.installed.append(loaded)
            output.applied.append(
                AppliedChanges(partition: id, applied: applied, changes: loaded.changes)
            )
        default: break
        }
    }
}
