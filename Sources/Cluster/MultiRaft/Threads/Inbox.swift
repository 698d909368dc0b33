package import Primitives
import Platform

/// A queue into one thread: many fill it, one empties it whole. The owner sleeps on a condition
/// while it is empty; nobody else ever waits.
///
/// An owner that sleeps may lend its work to whoever brings something: to wake a thread can take longer than
/// the work does.
///
/// `@unchecked Sendable`: every access to what varies holds the condition's lock.
package final class Inbox<Item: Sendable>: @unchecked Sendable {
    private enum Owner {
        case works
        /// Until then.
        case sleeps(until: MonotonicTime, lends: Bool)
        /// Somebody else does its work. It may have woken up, and waits to have it back.
        case lent(until: MonotonicTime, isAwaited: Bool)
    }

    private let condition = Condition()
    private var items: [Item] = []
    private var isClosed = false
    private var owner = Owner.works

    package init() {}

    /// False when the owner is gone and the item went nowhere.
    @discardableResult
    package func put(_ item: Item) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        guard !isClosed else { return false }
        items.append(item)
        wakeOwner()
        return true
    }

    package enum Reception: Sendable {
        case put
        /// The caller does with the item what the owner would, and calls `giveBack`.
        case borrowed
        /// The owner is gone.
        case closed
    }

    /// Puts an item in, unless the owner sleeps and lends its work.
    package func putOrBorrow(_ item: Item) -> Reception {
        condition.lock()
        defer { condition.unlock() }
        guard !isClosed else { return .closed }
        guard case .sleeps(let end, lends: true) = owner else {
            items.append(item)
            wakeOwner()
            return .put
        }
        owner = .lent(until: end, isAwaited: false)
        return .borrowed
    }

    /// The borrowed work is done.
    ///
    /// - Parameters:
    ///   - due: when the owner has something to do though nothing comes in.
    ///   - lends: whether the next to come may borrow again.
    package func giveBack(due: MonotonicTime?, lends: Bool) {
        condition.lock()
        defer { condition.unlock() }
        guard case .lent(let end, let isAwaited) = owner else {
            preconditionFailure("only what was borrowed is given back")
        }
        owner = .sleeps(until: end, lends: lends)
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

    /// Swaps everything into `batch`, which the caller has emptied. Waits until there is something,
    /// the queue is closed, `deadline` has passed or what was borrowed is back. With `.zero` it
    /// never waits. False once closed and empty.
    ///
    /// - Parameter lends: whether others may do the owner's work while it waits here.
    package func take(
        into batch: inout [Item],
        until deadline: MonotonicTime?,
        lends: Bool = false
    ) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        if items.isEmpty, !isClosed, deadline != .zero {
            owner = .sleeps(until: deadline ?? .distantFuture, lends: lends)
            sleep(until: deadline)
            owner = .works
        }
        swap(&items, &batch)
        return !(batch.isEmpty && isClosed)
    }

    private func sleep(until deadline: MonotonicTime?) {
        while true {
            switch owner {
            case .works: return
            case .sleeps:
                // At this very moment somebody may have begun to do its work.
                if !condition.wait(until: deadline), case .sleeps = owner { return }
            case .lent(let end, _):
                owner = .lent(until: end, isAwaited: true)
                _ = condition.wait(until: nil)
            }
        }
    }

    /// Whoever has borrowed its work wakes it, when that is done.
    private func wakeOwner() {
        guard case .sleeps = owner else { return }
        owner = .works
        condition.signal()
    }
}
