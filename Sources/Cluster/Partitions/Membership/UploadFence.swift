import Homeserver
package import Primitives
import Raft

/// A pause of a partition's uploads, during which a change of the voters waits for files.
package struct UploadPause: Hashable, Sendable {
    let startTick: UInt64
    /// The number of earlier pauses that did not unblock the change.
    package let retries: Int
    /// The future voters that have not reported all files.
    package let awaitedNodes: [NodeID]
}

/// A leader's state for keeping every uploaded file on a majority while the voters change.
///
/// The leader proposes a change only after the new voters have the files of all earlier entries.
/// For a later entry, the node that received the upload checks the new voters before it responds.
/// Constant uploads could delay a change forever, so the leader pauses them briefly.
struct UploadFence: Sendable {
    /// The length of a pause. It is shorter than the time for which a command is retried.
    private static let pauseTicks: UInt64 = 30
    /// The times between the starts of consecutive pauses.
    private static let periodTicks = Backoff(from: 100, to: 3_200)

    /// The index of the last upload that this leader has proposed.
    var lastUpload = LogIndex.zero
    fileprivate(set) var lastPause: UploadPause?

    func isPaused(at tick: UInt64) -> Bool {
        lastPause.map { tick < $0.startTick + Self.pauseTicks } ?? false
    }

    fileprivate mutating func pause(at tick: UInt64, awaiting nodes: [NodeID]) {
        var retries = 0
        // A much older pause belongs to a change that was abandoned.
        if let last = lastPause, tick < last.startTick + 2 * Self.periodTicks.limit {
            let period = Self.periodTicks.delay(afterFailures: last.retries + 1)
            guard tick >= last.startTick + period else { return }
            retries = last.retries + 1
        }
        lastPause = UploadPause(startTick: tick, retries: retries, awaitedNodes: nodes)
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
        guard !progress.isEmpty else { return true }
        let old = placement.members.voters
        let entering = change.steps.filter { $0.action == .addVoter }.map(\.id)
        let leaving = change.steps.map(\.id).filter(old.contains)
        // The removal of a node has checked the older files, unless it was forced.
        // Newer files were stored without that node.
        let dropsLostNode = leaving.contains { voter in
            !placement.nodes.contains { $0.id == voter.node }
        }
        if entering.isEmpty, leaving.isEmpty || dropsLostNode { return true }
        let voters = old.filter { !leaving.contains($0) } + entering
        let complete = try voters.filter { try !hasUploads(after: progress[$0.node]?[id] ?? .zero) }
        let losesNoCopy = entering.count >= leaving.count && entering.allSatisfy(complete.contains)
        guard losesNoCopy || complete.count > voters.count / 2 else {
            uploadFence.pause(
                at: tick,
                awaiting: voters.filter { !complete.contains($0) }.map(\.node)
            )
            return false
        }
        uploadFence.lastPause = nil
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
