import MatrixModel
import Primitives
import Synchronization

/// The position of one user's depth-first traversal of a space.
struct HierarchyWalk: Sendable {
    struct Key: Hashable {
        let userID: UserID
        let root: RoomID
        let depthMax: Int?
        let isSuggestedOnly: Bool
    }

    let startedAt: WallTime
    /// The remaining part of `ReadSettings.hierarchyRowsMax`.
    var rowsLeft: Int
    /// The rooms that remain, with the next one last.
    var waiting: [(roomID: RoomID, depth: Int)]
    var seen: Set<RoomID> = []
    /// The number of visited rooms that the user may preview.
    var passed = 0
    /// The spaces from the root to the one that was entered last. They include the parents of all
    /// waiting rooms.
    var path: [RoomID] = []
    /// Every space whose children were read, with the log index of its partition at that time.
    var spaces: [(roomID: RoomID, index: LogIndex)] = []

    /// The approximate memory size in bytes.
    var cost: Int { 256 + 128 * (waiting.count + seen.count + spaces.count) }

    mutating func visitNext(cost rows: Int) {
        seen.insert(waiting.removeLast().roomID)
        rowsLeft -= rows
    }

    /// Schedules the children of the space that was visited last.
    mutating func enter(_ space: RoomID, at depth: Int, _ children: [RoomID], asOf index: LogIndex)
    {
        path.removeLast(path.count - depth)
        path.append(space)
        spaces.append((space, index))
        waiting += children.reversed().map { ($0, depth + 1) }
    }
}

/// A cache of the traversals that have a next page.
final class HierarchyWalks: Sendable {
    /// A container from which a request removes the traversal, so that its arrays are not copied.
    private final class Slot: Sendable {
        let walk: Mutex<HierarchyWalk?>
        init(_ walk: HierarchyWalk) { self.walk = Mutex(walk) }
    }

    private let slots: Mutex<CostBoundedCache<HierarchyWalk.Key, Slot>>

    init(bytes: Int) { slots = Mutex(CostBoundedCache(max: bytes)) }

    func remove(_ key: HierarchyWalk.Key) -> HierarchyWalk? {
        slots.withLock { $0.find(key) }?.walk.withLock { $0.take() }
    }

    func insert(_ walk: HierarchyWalk, for key: HierarchyWalk.Key) {
        slots.withLock { $0.keep(Slot(walk), key, cost: walk.cost) }
    }

    func removeAll() { slots.withLock { $0.removeAll() } }
}
