import MatrixModel
import Platform
import Primitives
import Synchronization

/// Wakes who waits for a file that has an ID and was not uploaded yet.
final class MediaNews: Sendable {
    /// One who waits: rings once for all that happened since it was last asked.
    final class Bell: Sendable {
        private struct State {
            var hasRung = false
            /// The time was over before anybody waited.
            var isOver = false
            var waiting: CheckedContinuation<Bool, Never>?
        }

        private let state = Mutex(State())

        func ring() { end(with: true) }

        /// Nobody waits: it is kept for who comes.
        private func end(with isNews: Bool) {
            let waiting = state.withLock { state in
                if state.waiting == nil {
                    if isNews { state.hasRung = true } else { state.isOver = true }
                }
                defer { state.waiting = nil }
                return state.waiting
            }
            waiting?.resume(returning: isNews)
        }

        /// False where nothing happened in time.
        fileprivate func wait(_ alarms: Alarms, milliseconds: UInt64) async -> Bool {
            state.withLock { $0.isOver = false }
            let cancel = alarms.schedule(afterMilliseconds: milliseconds) { [self] in
                end(with: false)
            }
            defer { cancel() }
            return await withCheckedContinuation { continuation in
                let known: Bool? = state.withLock { state in
                    defer { state.hasRung = false }
                    if state.hasRung { return true }
                    if state.isOver { return false }
                    state.waiting = continuation
                    return nil
                }
                if let known { continuation.resume(returning: known) }
            }
        }
    }

    /// Downloads of one person that wait at a time: each holds a place among the requests that the server has
    /// under way. Further ones are told at once that nothing is there yet.
    private static let waitingMax = 20

    private let alarms: Alarms
    private let waiting = Mutex<[UserID: Int]>([:])
    private let bells = Mutex<[ByteString: [Bell]]>([:])

    init(_ alarms: Alarms) { self.alarms = alarms }

    /// Something happened to a file.
    func tell(_ id: String) {
        for bell in bells.withLock({ $0[ByteString(id)] }) ?? [] { bell.ring() }
    }

    /// Looks until there is something to see, or the time is over.
    func first<Found: Sendable>(
        about id: String,
        for user: UserID,
        withinMilliseconds patience: UInt64,
        _ look: () async throws -> Found?
    ) async throws -> Found? {
        if let found = try await look() { return found }
        let id = ByteString(id)
        let mayWait = waiting.withLock { waiting in
            guard waiting[user, default: 0] < Self.waitingMax else { return false }
            waiting[user, default: 0] += 1
            return true
        }
        guard mayWait else { return nil }
        defer {
            waiting.withLock { waiting in
                waiting[user, default: 1] -= 1
                if waiting[user] == 0 { waiting[user] = nil }
            }
        }
        // Listen, then look: what comes in between rings.
        let bell = Bell()
        bells.withLock { $0[id, default: []].append(bell) }
        defer {
            bells.withLock { bells in
                bells[id]?.removeAll { $0 === bell }
                if bells[id]?.isEmpty == true { bells[id] = nil }
            }
        }
        let end = MonotonicTime.now.adding(milliseconds: patience)
        while true {
            if let found = try await look() { return found }
            let now = MonotonicTime.now
            guard now < end, await bell.wait(alarms, milliseconds: end.milliseconds(since: now))
            else { return nil }
        }
    }
}
