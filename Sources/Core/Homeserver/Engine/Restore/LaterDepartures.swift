import MatrixModel
import Primitives

/// The causes of the later departures, which show whether a restore undoes a departure.
///
/// The server also leaves rooms in a user's name, after a deactivation and before it erases a room.
/// A departure in a missing entry has no known cause, so it stays in effect.
struct LaterDepartures {
    private struct Deactivation {
        var isDiscarded: Bool
        /// The time of the reactivation, if the restore keeps one.
        var end: HybridTimestamp?
    }

    private var times: [EventID: HybridTimestamp] = [:]
    /// The departures from rooms whose erasure the restore undoes.
    private var revived: Set<EventID> = []
    private var deactivations: [UserID: [HybridTimestamp: Deactivation]] = [:]

    /// - Parameter isRevived: Whether the departure is part of an erasure that the restore undoes.
    mutating func record(_ id: EventID, at clock: HybridTimestamp, isRevived: Bool) {
        times[id] = times[id] ?? clock
        if isRevived { revived.insert(id) }
    }

    mutating func recordDeactivation(of user: UserID, at clock: HybridTimestamp, isDiscarded: Bool)
    {
        guard deactivations[user]?[clock] == nil else { return }
        deactivations[user, default: [:]][clock] = Deactivation(isDiscarded: isDiscarded)
    }

    mutating func recordReactivation(of user: UserID, at clock: HybridTimestamp) {
        for (start, known) in deactivations[user] ?? [:] where start <= clock && known.end == nil {
            deactivations[user]?[start]?.end = clock
        }
    }

    /// Returns whether the restore undoes the cause of a user's departure.
    func isUndone(_ id: EventID, of user: UserID) -> Bool {
        guard let time = times[id] else { return false }
        return revived.contains(id)
            || deactivations[user, default: [:]].contains { start, deactivation in
                start <= time
                    && deactivation.end.map { deactivation.isDiscarded && time < $0 } != false
            }
    }
}
