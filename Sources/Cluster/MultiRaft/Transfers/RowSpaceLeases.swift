import Projections
import Synchronization

/// A registry of the row spaces that are not in use but must not be deleted yet, because a Raft
/// snapshot is being loaded into them or a reader may still read them.
final class RowSpaceLeases: Sendable {
    /// A reference that protects a row space until it is released.
    final class Lease: Sendable {
        let space: RowSpace
        private let owner: Registry

        fileprivate init(_ space: RowSpace, _ owner: Registry) {
            self.space = space
            self.owner = owner
            owner.leased.withLock { $0.append(space) }
        }

        deinit {
            owner.leased.withLock { leased in
                if let position = leased.firstIndex(of: space) { leased.remove(at: position) }
            }
            owner.hasOldRows.store(true, ordering: .releasing)
        }
    }

    /// A reference that a reader holds from before it looks up the row spaces until it has its view
    /// of the store. It protects every row space that is replaced in the meantime.
    final class ReaderPin: Sendable {
        fileprivate let replaced = Mutex<(lease: Lease, next: ReaderPin)?>(nil)
    }

    fileprivate final class Registry: Sendable {
        let leased = Mutex<[RowSpace]>([])
        let hasOldRows = Atomic(false)
    }

    private let registry = Registry()
    private let currentPin = Mutex(ReaderPin())
    private let generations = Mutex(())
    /// Whether startup found rows of another layout whose deletion has not been requested yet.
    let hasOtherLayouts = Atomic(false)

    var readerPin: ReaderPin { currentPin.withLock { $0 } }

    func lease(_ space: RowSpace) -> Lease { Lease(space, registry) }

    func isLeased(_ space: RowSpace) -> Bool { registry.leased.withLock { $0.contains(space) } }

    /// Protects a replaced row space until the existing readers have their views.
    func retire(_ space: RowSpace) {
        let next = ReaderPin()
        let last = currentPin.withLock { pin in
            defer { pin = next }
            return pin
        }
        let lease = lease(space)
        last.replaced.withLock { $0 = (lease, next) }
    }

    /// Runs `body` while no other thread changes a `RowGenerations` row or the row spaces in use.
    func changingGenerations<Result: Sendable>(_ body: () throws -> Result) rethrows -> Result {
        try generations.withLock { _ in try body() }
    }

    /// Records that a row space may have become deletable.
    func noteOldRows() { registry.hasOldRows.store(true, ordering: .releasing) }

    /// Returns whether a row space may have become deletable since the last call.
    func takeHasOldRows() -> Bool { registry.hasOldRows.exchange(false, ordering: .acquiring) }
}
