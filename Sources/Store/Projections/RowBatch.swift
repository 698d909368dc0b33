package import KeyValue

/// A write batch for the state store with read-your-writes: pending rows shadow the stored ones
/// while entries are applied.
///
/// It handles only bytes, so that generics do not slow down the apply path.
package struct RowBatch: Sendable {
    package private(set) var writes = WriteBatch()
    /// The hash of the changes of the entry that is being applied.
    package var hash = ChangeHash()
    /// Whether writes count towards `hash`. A write that can differ between intact replicas must
    /// not count.
    package var isHashing = true
    private var pending: [[UInt8]: [UInt8]?] = [:]
    /// The writes that `find` cannot see. They are recorded only if assertions are enabled.
    private var unreadKeys: Set<[UInt8]> = []
    private var unreadRanges: [(lower: [UInt8], upper: [UInt8])] = []

    package init() {}

    package var isEmpty: Bool { writes.isEmpty }
    package var byteSize: Int { writes.byteSize }

    package mutating func put(_ key: [UInt8], _ value: [UInt8]) {
        writes.put(key, value, in: .state)
        if isHashing { hash.put(key, value) }
        pending[key] = .some(value)
        whenAsserting { unreadKeys.remove(key) }
    }

    /// Writes a row that is not read back within the same batch.
    package mutating func putUnread(_ key: [UInt8], _ value: [UInt8]) {
        writes.put(key, value, in: .state)
        if isHashing { hash.put(key, value) }
        whenAsserting { unreadKeys.insert(key) }
    }

    package mutating func delete(_ key: [UInt8]) {
        writes.delete(key, in: .state)
        if isHashing { hash.delete(key) }
        pending[key] = .some(nil)
        whenAsserting { unreadKeys.remove(key) }
    }

    /// Deletes a range of rows that are not read back within the same batch.
    package mutating func deleteUnread(from lower: [UInt8], to upper: [UInt8]) {
        writes.deleteRange(from: lower, to: upper, in: .state)
        if isHashing { hash.delete(from: lower, to: upper) }
        whenAsserting {
            unreadRanges.append((lower, upper))
            for (key, value) in pending where value != nil && Self.contains((lower, upper), key) {
                unreadKeys.insert(key)
            }
        }
    }

    /// Returns the pending value for a key. The result is nil if the batch does not contain the
    /// key, and `.some(nil)` if the batch deletes it.
    package func find(_ key: [UInt8]) -> [UInt8]?? {
        assert(
            !unreadKeys.contains(key),
            "a fact read the row \(key), which its batch wrote blindly"
        )
        return pending[key]
    }

    /// Returns whether `deleteUnread` has deleted a key. The result is valid only in assertions.
    package func isDeletedUnread(_ key: [UInt8]) -> Bool {
        unreadRanges.contains { Self.contains($0, key) }
    }

    private static func contains(_ range: (lower: [UInt8], upper: [UInt8]), _ key: [UInt8]) -> Bool
    {
        !key.lexicographicallyPrecedes(range.lower) && key.lexicographicallyPrecedes(range.upper)
    }

    /// Returns the writes since the previous call. They continue to shadow the stored rows until
    /// `written` is called.
    package mutating func take() -> WriteBatch {
        defer { writes = WriteBatch() }
        return writes
    }

    /// Records that all batches taken so far are in the store.
    package mutating func written() {
        precondition(writes.isEmpty, "new rows were applied before the previous batch was written")
        pending.removeAll(keepingCapacity: true)
        (unreadKeys, unreadRanges) = ([], [])
    }
}

/// Runs `body` only in a build with assertions.
private func whenAsserting(_ body: () -> Void) {
    func run() -> Bool {
        body()
        return true
    }
    assert(run())
}
