package import Primitives

/// What people are to be told, and what they were told of late. The first notice of a kind goes out at once, and all that
/// follow within the hour as one at its end: bots log in at every start. Kept in memory only, and all of it has limits.
package struct NoticeBook<Letter: Sendable>: Sendable {
    package struct Entry: Sendable {
        package let letter: Letter
        /// How often it happened since the person was last told of the like.
        package fileprivate(set) var count = 1
        /// Attempts to tell them.
        package var failures = 0
    }

    private struct Burst: Sendable {
        let toldAt: MonotonicTime
        /// The last that happened since.
        var later: Entry?
    }

    package enum Step: Equatable, Sendable {
        case nothing
        /// There is something to take by `next`.
        case send
        /// Call `endBurst` then.
        case wait(milliseconds: UInt64)
    }

    private let interval: UInt64
    private let subjectsMax: Int
    private let waitingMax: Int
    private let underWayMax: Int
    private var bursts: [ByteString: Burst] = [:]
    private var waiting: ArraySlice<Entry> = []
    private var underWay = 0

    /// - Parameters:
    ///   - interval: the hour.
    ///   - underWayMax: nobody waits for a notice, and everybody for the rest.
    package init(
        interval: UInt64,
        subjectsMax: Int = 50_000,
        waitingMax: Int = 10_000,
        underWayMax: Int = 4
    ) {
        self.interval = interval
        self.subjectsMax = subjectsMax
        self.waitingMax = waitingMax
        self.underWayMax = underWayMax
    }

    /// Something happened.
    /// - Parameter subject: the same for what is of one kind, and happened to one person.
    package mutating func add(
        _ letter: Letter,
        about subject: ByteString,
        now: MonotonicTime
    ) -> Step {
        if let burst = bursts[subject], isOpen(burst, at: now) {
            bursts[subject]?.later = Entry(letter: letter, count: 1 + (burst.later?.count ?? 0))
            return burst.later == nil
                ? .wait(
                    milliseconds: burst.toldAt.adding(milliseconds: interval).milliseconds(
                        since: now
                    )
                ) : .nothing
        }
        if bursts.count >= subjectsMax { bursts = bursts.filter { isOpen($0.value, at: now) } }
        // Where more people are told something in an hour than are kept, the rest is told of everything.
        if bursts.count < subjectsMax { bursts[subject] = Burst(toldAt: now) }
        return send(Entry(letter: letter))
    }

    /// Also when the hour is over, until what happened in it is told.
    private func isOpen(_ burst: Burst, at now: MonotonicTime) -> Bool {
        burst.later != nil || now < burst.toldAt.adding(milliseconds: interval)
    }

    /// The hour is over.
    package mutating func endBurst(about subject: ByteString, now: MonotonicTime) -> Step {
        guard let later = bursts[subject]?.later else { return .nothing }
        bursts[subject] = Burst(toldAt: now)
        return send(later)
    }

    /// Puts it at the end of the queue, also again.
    package mutating func send(_ entry: Entry) -> Step {
        guard waiting.count < waitingMax else { return .nothing }
        waiting.append(entry)
        return .send
    }

    /// The next to be told, unless enough are under way. Whoever takes it calls `finish` in the end.
    package mutating func next() -> Entry? {
        guard underWay < underWayMax, let entry = waiting.popFirst() else { return nil }
        underWay += 1
        return entry
    }

    package mutating func finish() { underWay -= 1 }
}
