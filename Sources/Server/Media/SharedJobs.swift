package import MatrixModel
import Primitives
import Synchronization
import Platform

/// Work that several people may wait for, and that is done once for all of them, on few threads. People take turns: who
/// wants much waits for it, and nobody else does.
package final class SharedJobs<Wish: Hashable & Sendable, Outcome: Sendable>: Sendable {
    private struct State {
        var waiting: [Wish: [CheckedContinuation<Outcome?, Never>]] = [:]
        var running: Set<Wish> = []
        /// In whose turn something is to be done, until that has come.
        var lines: [UserID: Set<Wish>] = [:]
        var count = 0
        var isStopped = false
    }

    private let waitingMax: Int
    private let personMax: Int
    private let pool: WorkerPool
    private let turns: TurnTaking
    private let state = Mutex(State())

    /// - Parameters:
    ///   - waitingMax: of all people; more is refused.
    ///   - personMax: of one person.
    package init(threads: Int, waitingMax: Int, personMax: Int, niceness: Int32 = 0) {
        self.waitingMax = waitingMax
        self.personMax = personMax
        let pool = WorkerPool(threads: threads, niceness: niceness)
        self.pool = pool
        // Once it has stopped, a job only says so.
        turns = TurnTaking(on: { job in if !pool.submit(job) { job() } })
    }

    /// Turns that are still to come.
    package var waiting: Int { state.withLock { $0.count } }

    package func stop() {
        state.withLock { $0.isStopped = true }
        pool.stop()
    }

    /// What comes of `work`, or of somebody else's for the same wish; nil where too much waits already.
    package func outcome(
        of wish: Wish,
        for person: UserID,
        _ work: @escaping @Sendable () -> Outcome
    ) async -> Outcome? {
        await withCheckedContinuation { continuation in
            switch state.withLock({ enter(continuation, wish, person, &$0) }) {
            case .refused: continuation.resume(returning: nil)
            case .waits: break
            case .needsTurn:
                turns.submit(for: ByteString(person)) { [self] in run(wish, for: person, work) }
            }
        }
    }

    private enum Entry {
        case refused
        /// Its work is under way, or has a turn of the same person.
        case waits
        case needsTurn
    }

    private func enter(
        _ continuation: CheckedContinuation<Outcome?, Never>,
        _ wish: Wish,
        _ person: UserID,
        _ state: inout State
    ) -> Entry {
        guard !state.isStopped else { return .refused }
        var entry = Entry.waits
        // Somebody else who wants the same may have much in front of it: it is done in the first turn that comes.
        if !state.running.contains(wish), state.lines[person]?.contains(wish) != true {
            guard state.count < waitingMax, state.lines[person]?.count ?? 0 < personMax else {
                return .refused
            }
            state.lines[person, default: []].insert(wish)
            state.count += 1
            entry = .needsTurn
        }
        state.waiting[wish, default: []].append(continuation)
        return entry
    }

    private func run(_ wish: Wish, for person: UserID, _ work: () -> Outcome) {
        let mayWork = state.withLock { state in
            state.count -= 1
            state.lines[person]?.remove(wish)
            if state.lines[person]?.isEmpty == true { state.lines[person] = nil }
            return !state.isStopped && state.waiting[wish] != nil
                && state.running.insert(wish).inserted
        }
        let outcome = mayWork ? work() : nil
        let waiting = state.withLock { state in
            if mayWork { state.running.remove(wish) }
            guard mayWork || state.isStopped && !state.running.contains(wish) else {
                return [CheckedContinuation<Outcome?, Never>]()
            }
            return state.waiting.removeValue(forKey: wish) ?? []
        }
        for continuation in waiting { continuation.resume(returning: outcome) }
    }
}
