import Primitives
import Projections

extension RecordAppended {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.putBlind(rows.keys.record(position.index), BareRow(bytes))
    }
}

extension StateKeys {
    func record(_ index: LogIndex) -> RowKey<BareRow> { RowKey(key(.record).u64(index.raw)) }
}
