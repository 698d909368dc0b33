import Primitives
import Synchronization
import Testing
import Platform

import MultiRaft

/// Tests of an inbox whose work other threads may do while its owner thread sleeps.
@Suite("An inbox whose work can be borrowed by other threads", .timeLimit(.minutes(5)))
struct InboxTests {
    /// A consumer that records the processed items and checks that only one thread works at a time.
    private final class Consumer: Sendable {
        let inbox = Inbox<Int>()
        private let isTaken = Atomic(false)
        private let done = Mutex<[Int]>([])

        var items: [Int] { done.withLock { $0 } }

        func work(on batch: inout [Int]) {
            let wasTaken = isTaken.exchange(true, ordering: .acquiringAndReleasing)
            #expect(!wasTaken, "two threads process the inbox at once")
            done.withLock { $0 += batch }
            batch.removeAll()
            isTaken.store(false, ordering: .releasing)
        }

        func own() {
            var batch: [Int] = []
            while inbox.take(into: &batch, until: nil, lends: true) { work(on: &batch) }
        }

        func submit(_ item: Int, due: MonotonicTime? = nil) -> Bool {
            guard inbox.putOrBorrow(item) == .borrowed else { return false }
            var batch = [item]
            work(on: &batch)
            inbox.giveBack(due: due, lends: true)
            return true
        }
    }

    @Test("Every item is processed once, in order and exclusively, on whichever thread")
    func exclusive() {
        let consumer = Consumer()
        let owner = DedicatedThread { consumer.own() }
        owner.start()
        // Ensure that a borrower does the work at least once.
        while !consumer.submit(-1) {}
        let count = 20_000
        let others = (0..<4).map { other in
            DedicatedThread {
                for item in 0..<count {
                    // One of them never borrows.
                    if other > 0 {
                        _ = consumer.submit(other * count + item)
                    } else {
                        consumer.inbox.put(item)
                    }
                }
            }
        }
        for other in others { other.start() }
        for other in others { other.join() }
        consumer.inbox.close()
        owner.join()
        let items = consumer.items.filter { $0 >= 0 }
        #expect(items.count == 4 * count)
        for other in 0..<4 {
            let own = other * count..<(other + 1) * count
            #expect(items.filter(own.contains) == Array(own))
        }
    }

    @Test("An item that does not wake the owner is processed with the next item, and before it")
    func lazyItem() {
        let consumer = Consumer()
        let owner = DedicatedThread { consumer.own() }
        owner.start()
        while !consumer.submit(0) {}
        consumer.inbox.put(1, wakes: false)
        #expect(!consumer.submit(2))
        consumer.inbox.close()
        owner.join()
        #expect(consumer.items.suffix(2) == [1, 2])
    }

    @Test("The owner wakes at the deadline that a borrower sets when it returns the work")
    func due() {
        let consumer = Consumer()
        let hasWoken = Semaphore()
        let owner = DedicatedThread {
            var batch: [Int] = []
            while consumer.inbox.take(into: &batch, until: nil, lends: true) {
                if batch.isEmpty { return hasWoken.signal() }
                consumer.work(on: &batch)
            }
        }
        owner.start()
        // Borrowing succeeds only once the owner is asleep.
        while !consumer.submit(1, due: .zero) {}
        hasWoken.wait()
        owner.join()
    }
}
