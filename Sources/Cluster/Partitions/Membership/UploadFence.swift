import Homeserver
import Primitives
import Raft

/// A leader's state for keeping every uploaded file on a majority while the voters change.
///
/// The leader proposes a change only after the new voters have the files of all earlier entries.
/// For a later entry, the node that received the upload checks the new voters before it responds.
/// Constant uploads could delay a change forever, so the leader pauses them briefly.
struct UploadFence: Sendable {
    /// The length of a pause. It is shorter than the time for which a command is retried.
    private static let pauseTicks: UInt64 = 30
    /// The minimum time between the starts of two pauses for one change.
    private static let periodTicks: UInt64 = 100

    /// The index of the last upload that this leader has proposed.
    var lastUpload = LogIndex.zero
    fileprivate var pausedAtTick: UInt64?

    func isPaused(at tick: UInt64) -> Bool {
        pausedAtTick.map { tick < $0 + Self.pauseTicks } ?? false
    }

    fileprivate mutating func pause(at tick: UInt64) {
        if pausedAtTick.map({ tick >= $0 + Self.periodTicks }) ?? true { pausedAtTick = tick }
    }
}

extension PartitionReplica {
    /// Returns whether a change keeps every uploaded file on a majority of the voters. If it does
    /// not, pauses uploads so that the new voters can catch up.
    mutating func prepareFiles(
        for change: ConfigurationChange,
        _ placement: Placement,
        _ progress: [NodeID: [PartitionID: LogIndex]],
        tick: UInt64
    ) throws -> Bool {
        // Nodes report their progress only from feature level 2.
        guard featureLevel >= .integrations, !progress.isEmpty else { return true }
        let old = placement.members.voters
        let entering = change.steps.filter { $0.action == .addVoter }.map(\.id)
        let leaving = change.steps.map(\.id).filter(old.contains)
        // The removal of an unreachable node has checked the older files, unless it was forced.
        // Newer files were stored without that node.
        let dropsLostNode = leaving.contains { voter in
            !placement.leavers.contains(voter) && !placement.nodes.contains { $0.id == voter.node }
        }
        if entering.isEmpty, leaving.isEmpty || dropsLostNode { return true }
        let voters = old.filter { !leaving.contains($0) } + entering
        let complete = try voters.filter { try !hasUploads(after: progress[$0.node]?[id] ?? .zero) }
        let losesNoCopy = entering.count >= leaving.count && entering.allSatisfy(complete.contains)
        guard losesNoCopy || complete.count > voters.count / 2 else {
            uploadFence.pause(at: tick)
            return false
        }
        uploadFence.pausedAtTick = nil
        return true
    }

    /// Returns whether the log may refer to a file that was uploaded after `index`.
    private func hasUploads(after index: LogIndex) throws -> Bool {
        guard uploadFence.lastUpload <= visible else { return true }
        let limit = 100
        let changes = try decider.rows.blobChanges(after: index, limit: limit)
        return changes.count >= limit || changes.contains { $0.size != nil }
    }
}
