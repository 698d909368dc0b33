import Platform

/// Runs blocking transfers on several threads, which hides the latency of a remote target.
package enum ParallelTransfers {
    /// The number of transfers that run at once.
    package static let countMax = 32

    /// Calls `transfer` for each item, starting them in order, and returns the results in order.
    ///
    /// - Throws: The first error, once the running transfers have ended. No further ones start.
    @discardableResult
    package static func map<Item: Sendable, Value: Sendable>(
        _ items: [Item],
        width: Int = countMax,
        _ transfer: @escaping @Sendable (Item) throws -> Value
    ) throws -> [Value] {
        guard min(width, items.count) > 1 else { return try items.map(transfer) }
        let waiting = Shared(items.indices)
        let values = Shared([Value?](repeating: nil, count: items.count))
        let failure = Shared<(any Error)?>(nil)
        let threads = (0..<min(width, items.count)).map { _ in
            DedicatedThread {
                do {
                    while let index = waiting.withLock({ $0.popFirst() }) {
                        let value = try transfer(items[index])
                        values.withLock { $0[index] = .some(value) }
                    }
                } catch {
                    waiting.withLock { $0 = 0..<0 }
                    failure.withLock { $0 = $0 ?? error }
                }
            }
        }
        for thread in threads { thread.start() }
        for thread in threads { thread.join() }
        if let error = failure.withLock({ $0 }) { throw error }
        return values.withLock { $0 }.compactMap { $0 }
    }
}
