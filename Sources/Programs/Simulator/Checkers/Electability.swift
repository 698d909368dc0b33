import Primitives
import Raft

/// Checks of what the voters' disks would allow to happen next. They detect a broken invariant long
/// before it has a visible effect.
extension ReplicaHistory {
    /// Checks that every replica that could win an election now has all committed entries (Leader
    /// Completeness, Raft paper, section 5.4).
    ///
    /// Otherwise a single power failure could lose acknowledged writes.
    func checkElectable(_ disks: [DurableLog]) throws(Violation) {
        guard let last = committed.last else { return }
        let disks = fenced.isEmpty ? disks : disks.filter { !fenced.contains($0.replica) }
        for candidate in disks where !candidate.holds(last, at: lastCommitted) {
            // The candidate would start with this configuration. Every replica whose log is no
            // newer would vote for it.
            let members = candidate.members(at: candidate.committed)
            guard members.isVoter(candidate.replica) else { continue }
            let votes = disks.filter { !candidate.isOlder(than: $0) }.map(\.replica)
            guard members.isMajority(votes.contains) else { continue }
            // Raft does not campaign with these members after it has stored a restart entry.
            let tail = stride(from: candidate.last.raw, to: candidate.committed.raw, by: -1)
            if tail.contains(where: { candidate[LogIndex($0)]?.isRestart == true }) { continue }
            throw Violation(
                "every electable replica has all committed entries",
                "replica \(candidate.replica), whose log ends at \(candidate.last) of "
                    + "\(partition) in term \(candidate.lastTerm), would get the votes of "
                    + "\(votes) among \(members), but lacks the committed entry "
                    + "\(lastCommitted) in term \(last.term)"
            )
        }
    }
}

extension ReplicaHistory {
    /// Returns whether the replica stored on the disk is a voter.
    func isVoter(_ disk: DurableLog) -> Bool { members.isVoter(disk.replica) }

    /// Returns whether the replica is a voter and has all committed entries.
    func isComplete(_ disk: DurableLog) -> Bool {
        isVoter(disk) && committed.last.map { disk.holds($0, at: lastCommitted) } ?? true
    }
}

extension DurableLog {
    fileprivate func holds(_ seal: EntryFingerprint, at index: LogIndex) -> Bool {
        // Only committed entries are trimmed.
        index.raw <= base || self[index] == seal
    }

    /// Compares logs as Raft does: by the term of the last entry, then by its index.
    fileprivate func isOlder(than other: DurableLog) -> Bool {
        lastTerm == other.lastTerm ? last < other.last : lastTerm < other.lastTerm
    }
}

extension Simulation {
    /// Checks that a disk that stores a membership change also marks the previous change as
    /// committed.
    ///
    /// A restarted node may campaign with the configuration on its disk. If that configuration
    /// lacked more than the last change, two majorities could be disjoint.
    func checkMembers(on disk: NodeDisk) throws(Violation) {
        for (place, partition) in slots.partitions.enumerated() {
            let log = disk.durable[place]
            guard let earlier = log.groups.dropLast().last?.since, log.committed < earlier else {
                continue
            }
            throw Violation(
                "the stored membership is at most one change behind",
                "the stored commit index of \(partition) is \(log.committed), but the membership "
                    + "changed at \(earlier) and again later"
            )
        }
    }
}
