import Encryption
import Projections

extension KeysDestroyed {
    package var restoreRule: RestoreRule { .keepKeys }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        for id in keyIDs {
            if !erasure.isComplete, id > erasure.through, id < erasure.end {
                // The key has not been re-wrapped since `KeyLogBegun`, so it is under an older
                // epoch. A replica whose log starts there has no row for it, so no replica may read
                // the row.
                erasure.destroyedUnder = max(erasure.destroyedUnder, erasure.epoch - 1)
            } else if let wrapped = try rows[rows.keys.wrappedKey(id)],
                let header = try? WrappedHeader(of: wrapped.bytes[...])
            {
                erasure.destroyedUnder = max(erasure.destroyedUnder, header.wrapEpoch.number)
            }
            // An empty row means "destroyed", whereas a missing row means "not here yet".
            rows.put(rows.keys.wrappedKey(id), .empty)
        }
        rows.put(rows.keys.keyErasure, erasure)
        rows.notify(.keysDestroyed(keyIDs))
    }
}
