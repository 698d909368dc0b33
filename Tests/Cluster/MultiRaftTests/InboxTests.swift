import Primitives
import Synchronization
import Testing
import Platform

import MultiRaft

/// One thread's work, and others who do it while that sleeps.
@Suite("An inbox whose owner lends its work", .timeLimit(.minutes(5)))
struct InboxTests {
    /// What is done, by one at a time.
    private final class Desk: Sendable {
        let inbox = Inbox<Int>()
        private let isTaken = Atomic(false)
        private let done = Mutex<[Int]>([])

        var items: [Int] { done.withLock { $0 } }

        func work(on batch: inout [Int]) {
            let wasTaken = isTaken.exchange(true, ordering: .acquiringAndReleasing)
            #expect(!wasTaken, "two at one desk")
            done.withLock { $0 += batch }
            batch.removeAll()
            isTaken.store(false, ordering: .releasing)
        }

        func own() {
            var batch: [Int] = []
            while inbox.take(into: &batch, until: nil, lends: true) { work(on: &batch) }
        }

        func bring(_ item: Int, due: MonotonicTime? = nil) -> Bool {
            guard inbox.putOrBorrow(item) == .borrowed else { return false }
            var batch = [item]
            work(on: &batch)
            inbox.giveBack(due: due, lends: true)
            return true
        }
    }

    @Test("Everything is done once, in order, by one at a time, whoever does it")
    func exclusive() {
        let desk = Desk()
        let owner = OwnThread { desk.own() }
        owner.start()
        // Once at least somebody else works.
        while !desk.bring(-1) {}
        let count = 20_000
        let others = (0..<4).map { other in
            OwnThread {
                for item in 0..<count {
                    // One of them never borrows.
                    if other > 0 {
                        _ = desk.bring(other * count + item)
                    } else {
                        desk.inbox.put(item)
                    }
                }
            }
        }
        for other in others { other.start() }
        for other in others { other.join() }
        desk.inbox.close()
        owner.join()
        let items = desk.items.filter { $0 >= 0 }
        #expect(items.count == 4 * count)
        for other in 0..<4 {
            let own = other * count..<(other + 1) * count
            #expect(items.filter(own.contains) == Array(own))
        }
    }

    @Test("Who gives the work back says when the owner has to go on, and it wakes up for that")
    func due() {
        let desk = Desk()
        let hasWoken = Semaphore()
        let owner = OwnThread {
            var batch: [Int] = []
            while desk.inbox.take(into: &batch, until: nil, lends: true) {
                if batch.isEmpty { return hasWoken.signal() }
                desk.work(on: &batch)
            }
        }
        owner.start()
        // It has to be asleep first.
        while !desk.bring(1, due: .zero) {}
        hasWoken.wait()
        owner.join()
    }
}
