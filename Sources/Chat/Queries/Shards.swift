import Synchronization

/// A set of tables with one lock each (lock striping). A thread that is preempted while it holds a
/// lock blocks only a few others.
struct Shards<Table: Sendable>: Sendable {
    private final class Box: Sendable {
        let table: Mutex<Table>
        init(_ table: Table) { self.table = Mutex(table) }
    }

    private let boxes: [Box]

    /// - Parameter empty: The initial value of each of the `count` shards.
    init(_ count: Int, of empty: Table) { boxes = (0..<count).map { _ in Box(empty) } }

    func withLock<Result>(
        of key: some Hashable,
        _ body: (inout Table) throws -> Result
    ) rethrows -> Result {
        try boxes[Int(UInt(bitPattern: key.hashValue) % UInt(boxes.count))].table.withLock {
            try body(&$0)
        }
    }

    func forEach(_ body: (inout Table) -> Void) {
        for box in boxes { box.table.withLock { body(&$0) } }
    }
}
