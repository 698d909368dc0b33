import Homeserver
import MatrixModel
import Primitives

/// The rules that test a receiver which accepts nothing.
///
/// An event that crashes the receiver, or that makes it request a delay, also defeats a request
/// that follows directly. The queue therefore sometimes sends nothing for a *quiet period*, and
/// then tries another user's event first. That event arrives out of order if an outage ends in the
/// quiet period, so these periods are rare, and a bridge must first accept a probe.
extension DeliveryQueue {
    /// A period in which every transaction has failed.
    struct Stall {
        let since: MonotonicTime
        var nextQuietAt: MonotonicTime
        /// The lengths of the next quiet periods. They double, because the restart time is unknown.
        var quietLengths = Backoff(from: 8_000, to: DeliveryQueue.backoff.limit)
        var isQuiet = false
    }

    /// The time from the first failure, or from the first accepted probe, to a quiet period.
    static let stallMilliseconds: UInt64 = 45_000
    /// The time until the next quiet period, as a multiple of the length of the previous one.
    private static let quietIntervalFactor: UInt64 = 20

    var stallNeedsProbe: Bool { stall.map { lacksProbe(since: $0.since) } ?? false }

    /// Records a failure, and begins a quiet period if one is due and there is something to try.
    mutating func beginQuietPeriodIfDue(at now: MonotonicTime) {
        let firstQuietAt = now.adding(milliseconds: Self.stallMilliseconds)
        var stall = self.stall ?? Stall(since: now, nextQuietAt: firstQuietAt)
        if order != .concurrent, now >= stall.nextQuietAt,
            consecutiveFailures >= Self.failuresBeforeOvertaking, trial != nil
        {
            pausedUntil = max(pausedUntil, now.adding(milliseconds: stall.quietLengths.next()))
            stall.nextQuietAt = now.adding(
                milliseconds: Self.quietIntervalFactor * pausedUntil.milliseconds(since: now)
            )
            stall.isQuiet = true
        }
        self.stall = stall
    }

    /// Returns the transaction to send first, if a quiet period has just ended.
    mutating func endQuietPeriod() -> Pending? {
        guard stall?.isQuiet == true else { return nil }
        stall?.isQuiet = false
        guard let trial else { return nil }
        // If this counted as a retry, its success would excuse the other failures as an outage.
        attempts[trial.id] = nil
        return trial
    }

    /// A probe, or else the oldest event that is not from the sender of the oldest transaction.
    private var trial: Pending? {
        let oldest = cursor.pending.first.flatMap { sender(of: $0) }
        var batched: Set<RoomID> = []
        let other = cursor.pending.first { transaction in
            if transaction.events.count > 1 { batched.formUnion(transaction.rooms) }
            return sender(of: transaction) != oldest && batched.isDisjoint(with: transaction.rooms)
        }
        if stallNeedsProbe { return inFlight[Self.probe.id] == nil ? Self.probe : nil }
        guard let other, !other.events.isEmpty, inFlight[other.id] == nil else { return nil }
        return other
    }
}
