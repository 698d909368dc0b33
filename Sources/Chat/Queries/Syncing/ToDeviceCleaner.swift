package import Homeserver
import MatrixModel
package import Primitives
import Synchronization

/// A helper that deletes to-device messages after a device has acknowledged them by syncing with a
/// later token. Reading the messages does not delete them.
///
/// The first acknowledgement after an idle period is submitted at once. The following ones are
/// collected during a pause and submitted together, so that they share log entries and an `fsync`.
package final class ToDeviceCleaner: Sendable {
    /// Submits the deletions, and calls `done` with the offsets of those that have ended.
    package typealias DeleteMessages =
        @Sendable ([AcknowledgeToDevice], _ done: @escaping @Sendable ([Int]) -> Void) -> Void
    /// Runs a job after a number of milliseconds.
    package typealias Schedule = @Sendable (UInt64, @escaping @Sendable () -> Void) -> Void

    private static let pauseMilliseconds: UInt64 = 250
    /// The time after a deletion for which a sync may still be reading older rows.
    private static let graceMilliseconds: UInt64 = 1_000

    private struct State {
        /// The acknowledged messages that a sync may still find.
        var undeleted: [Requester: Set<StreamPosition>] = [:]
        /// The part of `undeleted` that has not been submitted.
        var collected: [Requester: [StreamPosition]] = [:]
        var isPausing = false
        var schedule: Schedule = { _, job in job() }
    }

    private let delete: DeleteMessages
    private let state = Mutex(State())

    package init(_ delete: @escaping DeleteMessages) { self.delete = delete }

    /// Sets the timer of the pause. Without a timer, each acknowledgement is submitted at once.
    package func pause(using schedule: @escaping Schedule) {
        state.withLock { $0.schedule = schedule }
    }

    /// Returns the messages that a device has acknowledged on this node, but that may still be
    /// stored. A sync with an earlier token, or with none, must omit them.
    package func acknowledged(by device: Requester) -> Set<StreamPosition> {
        state.withLock { $0.undeleted[device] ?? [] }
    }

    package func remove(_ positions: [StreamPosition], of device: Requester) {
        guard !positions.isEmpty else { return }
        let (isIdle, isFull) = state.withLock { state in
            let new = positions.filter { state.undeleted[device, default: []].insert($0).inserted }
            guard !new.isEmpty else { return (false, false) }
            state.collected[device, default: []] += new
            // A sync skips only a few pages of acknowledged messages, so a backlog must not wait.
            let isFull = state.collected[device, default: []].count >= SyncFetch.messagesMax
            return (!exchange(&state.isPausing, with: true), isFull)
        }
        if isIdle || isFull { submitCollected() }
        if isIdle { beginPause() }
    }

    private func beginPause() {
        let schedule = state.withLock { $0.schedule }
        schedule(Self.pauseMilliseconds) { [weak self] in
            guard let self else { return }
            let isBusy = state.withLock { state in
                state.isPausing = !state.collected.isEmpty
                return state.isPausing
            }
            guard isBusy else { return }
            submitCollected()
            beginPause()
        }
    }

    private func submitCollected() {
        let collected = state.withLock { exchange(&$0.collected, with: [:]) }
            .sorted { ($0.key.userID, $0.key.deviceID) < ($1.key.userID, $1.key.deviceID) }
        let deletions = collected.map { device, positions in
            AcknowledgeToDevice(
                userID: device.userID,
                positions: positions.map {
                    ToDevicePosition(deviceID: device.deviceID, position: $0)
                }
            )
        }
        delete(deletions) { [self] offsets in
            let schedule = state.withLock { $0.schedule }
            schedule(Self.graceMilliseconds) { [weak self] in
                self?.forget(offsets.map { collected[$0] })
            }
        }
    }

    private func forget(_ deleted: [(key: Requester, value: [StreamPosition])]) {
        state.withLock { state in
            for (device, positions) in deleted {
                state.undeleted[device]?.subtract(positions)
                if state.undeleted[device]?.isEmpty == true { state.undeleted[device] = nil }
            }
        }
    }
}
