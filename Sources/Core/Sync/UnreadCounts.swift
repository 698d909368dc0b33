package import MatrixModel
package import Primitives

/// A user's unread notification counts for a room, for the main timeline and for each thread.
package struct UnreadCounts: Hashable, Sendable {
    /// A pair of notification and highlight counts.
    package struct Count: Hashable, Sendable {
        package var notifications = 0
        package var highlights = 0
        package init(notifications: Int = 0, highlights: Int = 0) {
            self.notifications = notifications
            self.highlights = highlights
        }

        package mutating func add(highlights isHighlight: Bool) {
            notifications += 1
            if isHighlight { highlights += 1 }
        }

        mutating func add(_ other: Count) {
            notifications += other.notifications
            highlights += other.highlights
        }
    }

    /// The counts for events outside threads.
    package private(set) var main = Count()
    /// The counts by thread root. Threads without unread events are omitted.
    package private(set) var threads: [EventID: Count] = [:]

    package init() {}

    package mutating func add(thread: EventID?, highlights: Bool) {
        if let thread {
            threads[thread, default: Count()].add(highlights: highlights)
        } else {
            main.add(highlights: highlights)
        }
    }

    package mutating func add(_ other: UnreadCounts) {
        main.add(other.main)
        for (root, count) in other.threads { threads[root, default: Count()].add(count) }
    }

    /// Resets the counts of threads that have been read. Each is identified by `main` or by its
    /// root.
    package mutating func clear(_ read: some Sequence<ByteString>) {
        for thread in read {
            if thread == "main" {
                main = Count()
            } else {
                threads[EventID(trusted: thread.raw)] = nil
            }
        }
    }

    package var total: Count {
        threads.values.reduce(into: main) { $0.add($1) }
    }
}

/// The positions up to which a user has read a room: one unthreaded receipt and one receipt for
/// each thread.
package struct ReadPositions: Hashable, Sendable {
    /// The `StreamPosition.raw` of the unthreaded receipt, or of the position that substitutes for
    /// one.
    package var everything: UInt64
    /// The position of the receipt for the main timeline.
    package var main: UInt64 = 0
    package var threads: [ByteString: UInt64] = [:]

    package init(everything: UInt64) { self.everything = everything }

    /// - Parameter thread: The receipt's thread ID: empty if unthreaded, `main`, or a thread root.
    package mutating func read(to position: UInt64, thread: ByteString) {
        switch thread {
        case "": everything = max(everything, position)
        case "main": main = max(main, position)
        default: threads[thread] = max(threads[thread] ?? 0, position)
        }
    }

    package func hasRead(_ position: UInt64, thread: EventID?) -> Bool {
        if position <= everything { return true }
        guard let thread else { return position <= main }
        return position <= threads[ByteString(thread)] ?? 0
    }

    /// Returns the position of the threaded receipt for `main` or for a thread root.
    package subscript(_ thread: ByteString) -> UInt64 {
        thread == "main" ? main : threads[thread] ?? 0
    }

    /// Returns the threads whose read position has advanced since `before`. Returns nil if the
    /// unthreaded position changed or any position moved backwards.
    package func threadsRead(since before: ReadPositions) -> Set<ByteString>? {
        guard everything == before.everything, main >= before.main,
            before.threads.allSatisfy({ self[$0.key] >= $0.value })
        else { return nil }
        return Set(["main"] + threads.keys).filter { self[$0] > before[$0] }
    }

    /// The position at or below which all events are read.
    package var floor: UInt64 { everything }
}
