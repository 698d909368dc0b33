package import Primitives
import Platform

/// A multi-producer, single-consumer queue whose owner takes all items at once. The owner sleeps on
/// a condition variable while the queue is empty; producers never wait.
///
/// A sleeping owner can lend its work to a producer, because waking a thread can take longer than
/// the work itself.
///
/// `@unchecked Sendable`: the condition's lock protects all mutable state.
package final class Inbox<Item: Sendable>: @unchecked Sendable {
    private enum Owner {
        case working
        /// The owner sleeps until the given time.
        case sleeping(until: MonotonicTime, lends: Bool)
        /// Another thread is doing the owner's work. If `isAwaited` is true, the owner has woken up
        /// and is waiting for that thread to finish.
        case lent(until: MonotonicTime, isAwaited: Bool)
    }

    private let condition = Condition()
    private var items: [Item] = []
    private var isClosed = false
    private var owner = Owner.working

    package init() {}

    /// Appends an item. Returns false, and drops the item, if the queue is closed.
    ///
    /// - Parameter wakes: If false, a sleeping owner takes the item only at its deadline or with the
    ///   next item.
    @discardableResult
    package func put(_ item: Item, wakes: Bool = true) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        guard !isClosed else { return false }
        items.append(item)
        if wakes { wakeOwner() }
        return true
    }

    /// The result of `putOrBorrow`.
    package enum PutResult: Sendable {
        case put
        /// The caller must process the item in place of the owner and then call `giveBack`.
        case borrowed
        /// The queue is closed, and the item was dropped.
        case closed
    }

    /// Appends an item, unless the queue is empty and its sleeping owner lends the work to the caller.
    package func putOrBorrow(_ item: Item) -> PutResult {
        condition.lock()
        defer { condition.unlock() }
        guard !isClosed else { return .closed }
        guard case .sleeping(let end, lends: true) = owner, items.isEmpty else {
            items.append(item)
            wakeOwner()
            return .put
        }
        owner = .lent(until: end, isAwaited: false)
        return .borrowed
    }

    /// Returns borrowed work to the owner.
    ///
    /// - Parameter due: The time at which the owner has work even if no item arrives.
    /// - Parameter lends: Whether the next producer may borrow the work again.
    package func giveBack(due: MonotonicTime?, lends: Bool) {
        condition.lock()
        defer { condition.unlock() }
        guard case .lent(let end, let isAwaited) = owner else {
            preconditionFailure("the inbox was returned without being borrowed")
        }
        owner = .sleeping(until: end, lends: lends)
        if isAwaited || !items.isEmpty || isClosed || due ?? .distantFuture < end { wakeOwner() }
    }

    package var isEmpty: Bool {
        condition.lock()
        defer { condition.unlock() }
        return items.isEmpty
    }

    package func close() {
        condition.lock()
        isClosed = true
        wakeOwner()
        condition.unlock()
    }

    /// Swaps all queued items into `batch`, which must be empty.
    ///
    /// The call blocks until an item arrives, the queue is closed, `deadline` passes or `giveBack`
    /// wakes the owner. With a deadline of `.zero` it never blocks.
    ///
    /// - Parameter lends: Whether producers may do the owner's work while it waits.
    /// - Returns: False once the queue is closed and empty.
    package func take(
        into batch: inout [Item],
        until deadline: MonotonicTime?,
        lends: Bool = false
    ) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        if items.isEmpty, !isClosed, deadline != .zero {
            owner = .sleeping(until: deadline ?? .distantFuture, lends: lends)
            sleep(until: deadline)
            owner = .working
        }
        swap(&items, &batch)
        return !(batch.isEmpty && isClosed)
    }

    private func sleep(until deadline: MonotonicTime?) {
        while true {
            switch owner {
            case .working: return
            case .sleeping:
                // A producer may have borrowed the work just as the wait timed out.
                if !condition.wait(until: deadline), case .sleeping = owner { return }
            case .lent(let end, _):
                owner = .lent(until: end, isAwaited: true)
                _ = condition.wait(until: nil)
            }
        }
    }

    /// Wakes a sleeping owner. If the work is borrowed, `giveBack` wakes the owner instead.
    private func wakeOwner() {
        guard case .sleeping = owner else { return }
        owner = .working
        condition.signal()
    }
}
