package import MatrixModel
package import Primitives

/// How many events notify somebody since they last read a room, in all and by thread.
package struct UnreadCounts: Hashable, Sendable {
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

    /// Outside threads.
    package private(set) var main = Count()
    /// By thread root, threads without unread events left out.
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

    /// Takes back what was counted in threads that are read by now, `main` or their roots.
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

/// Up to where somebody read a room: by one receipt for everything, and by one per thread.
package struct ReadPositions: Hashable, Sendable {
    /// `StreamPosition.raw` of the unthreaded receipt, or of what stands in for one.
    package var everything: UInt64
    /// Of the receipt for the main timeline.
    package var main: UInt64 = 0
    package var threads: [ByteString: UInt64] = [:]

    package init(everything: UInt64) { self.everything = everything }

    /// - Parameter thread: as in receipts: empty for unthreaded, `main`, or a thread's root.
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

    /// Nothing from a position on is read.
    package func isBelow(_ position: UInt64) -> Bool {
        everything < position && main < position && threads.allSatisfy { $0.value < position }
    }

    /// Up to where a thread of its own, `main` or a root, is read.
    package subscript(_ thread: ByteString) -> UInt64 {
        thread == "main" ? main : threads[thread] ?? 0
    }

    /// The threads that are read further than before. Nil where the room as a whole is, or anything less far.
    package func threadsRead(since before: ReadPositions) -> Set<ByteString>? {
        guard everything == before.everything, main >= before.main,
            before.threads.allSatisfy({ self[$0.key] >= $0.value })
        else { return nil }
        return Set(["main"] + threads.keys).filter { self[$0] > before[$0] }
    }

    /// Nothing at or below this position can be unread.
    package var floor: UInt64 { everything }
}
