import Projections

extension KeysCreated {
    package var restoreRule: RestoreRule { .keepKeys }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        for (offset, key) in wrapped.enumerated() {
            rows.putKey(first + UInt64(offset), wrapped: key)
        }
        rows.put(rows.keys.keyAllocation, Counter(first + UInt64(wrapped.count)))
    }
}
