import Primitives

/// The calculation of the integrations after a point-in-time restore, which never revives one.
///
/// An integration stays removed, and keeps its latest secrets and settings. It is paused if it was
/// paused at the restore point or in its latest state. The same rule applies to stopped agents.
struct RestoredIntegrations: Sendable {
    /// The integrations at the restore point.
    private var rows: [IntegrationID: IntegrationRow] = [:]
    /// The last change after the restore point to each of `rows`.
    private var later: [IntegrationID: IntegrationSet] = [:]
    private var areAgentsStoppedLater = false

    var ids: [IntegrationID] { Array(rows.keys) }

    /// The integrations that the restore neither removes nor leaves paused.
    var activeIDs: [IntegrationID] {
        ids.sorted().filter { id in
            rows[id]?.isPaused == false && (later[id].map { $0.row?.isPaused == false } ?? true)
        }
    }

    mutating func recordRestored(_ change: IntegrationSet) { rows[change.id] = change.row }

    mutating func recordLater(_ change: IntegrationSet) {
        if rows[change.id] != nil { later[change.id] = change }
    }

    mutating func recordLater(_ change: AgentsStopSet) { areAgentsStoppedLater = change.isStopped }

    /// Pauses every integration, because it is unknown which ones were paused, removed or given new
    /// secrets. Call it after `recordLater` has received all facts.
    mutating func pauseAll() {
        for (id, row) in rows {
            rows[id]?.isPaused = true
            if later[id] == nil { later[id] = IntegrationSet(row) }
        }
    }

    /// The facts to append to the restored log of the control partition.
    var facts: [Fact] {
        let changes = later.sorted { $0.key < $1.key }.map { id, change -> Fact in
            guard var row = change.row else { return .integrationSet(change) }
            if rows[id]?.isPaused == true { row.isPaused = true }
            return .integrationSet(IntegrationSet(row))
        }
        guard areAgentsStoppedLater else { return changes }
        return changes + [.agentsStopSet(AgentsStopSet(isStopped: true))]
    }
}
