import Glibc
import Logging
import Observability
import Platform
import Primitives

/// The time limits of backup storage.
enum StorageTimes {
    /// The time without progress after which an operation fails.
    static let stallMilliseconds: UInt64 = 30_000
    /// The time for listing a directory, whose progress is not visible.
    static let listingMilliseconds: UInt64 = 600_000
    /// The same for a listing that passes all old versions, of which a bucket can have millions.
    static let versionListingMilliseconds: UInt64 = 3_600_000
    /// The time for which a command waits for a store that has stopped responding.
    static let patienceMilliseconds: UInt64 = 600_000
    /// The time for which a command waits for the first response. Another target may still exist.
    static let firstContactMilliseconds: UInt64 = 120_000
    /// The same once another target has responded.
    static let alternativeMilliseconds: UInt64 = 5_000
}

/// The retries of a command, such as a restore, on one remote. They are reported on standard error.
/// A node does not use them, because it reports each failure and has its own schedule.
final class StorageRetries: Sendable {
    private static let reportMilliseconds: UInt64 = 30_000

    private struct State {
        var hasResponded = false
        /// The time of the first failure since the last success.
        var failingSince: MonotonicTime?
        var nextReport = MonotonicTime.zero
    }

    private let target: String
    private let state = Shared(State())
    private let hasAlternative: Shared<Bool>

    init(of target: String, hasAlternative: Shared<Bool>) {
        self.target = target
        self.hasAlternative = hasAlternative
    }

    /// Repeats `attempt` while it fails with a transient error and time remains.
    func run<Value>(_ attempt: () throws -> Value) throws -> Value {
        var backoff = Backoff(from: 250, to: 4_000)
        var deadline = MonotonicTime.distantFuture
        while true {
            do {
                let value = try attempt()
                state.withLock {
                    $0.hasResponded = true
                    $0.failingSince = nil
                }
                return value
            } catch let error as StorageError where error.isTransient {
                deadline = min(deadline, record(error))
                guard MonotonicTime.now < deadline else { throw error }
                usleep(UInt32(backoff.next()) * 1_000)
            }
        }
    }

    /// Reports a failure, and returns the time at which all threads stop waiting for this outage.
    private func record(_ error: StorageError) -> MonotonicTime {
        let first =
            hasAlternative.withLock { $0 }
            ? StorageTimes.alternativeMilliseconds : StorageTimes.firstContactMilliseconds
        return state.withLock { state in
            let now = MonotonicTime.now
            let since = state.failingSince ?? now
            state.failingSince = since
            let limit = state.hasResponded ? StorageTimes.patienceMilliseconds : first
            let deadline = since.adding(milliseconds: limit)
            if state.nextReport <= now, now < deadline {
                state.nextReport = now.adding(milliseconds: Self.reportMilliseconds)
                let seconds = deadline.milliseconds(since: now) / 1_000
                printNotice("Cannot reach \(target): \(error). Retrying for \(seconds) seconds.")
            }
            return deadline
        }
    }
}

/// Writes a line to standard error.
func printNotice(_ line: String) { LogQueue.warn("backup storage warning", line) }
