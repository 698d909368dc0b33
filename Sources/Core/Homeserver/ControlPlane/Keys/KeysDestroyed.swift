import Encryption
package import Primitives
import Projections

/// These keys are gone for ever.
package struct KeysDestroyed: FactPayload {
    package static var kind: UInt8 { 71 }
    package static var retention: Retention { .kept }
    package var keyIDs: [UInt64]

    package init(keyIDs: [UInt64]) {
        self.keyIDs = keyIDs
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(keyIDs.count)
        for each in keyIDs { writer.varint(each) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        keyIDs = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            keyIDs.append(try reader.varint())
        }
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        var erasure = try rows.erasure()
        for id in keyIDs {
            if !erasure.isComplete, id > erasure.through, id < erasure.end {
                // Between `KeyLogBegun` and its restatement. Whoever folds a log that begins there has no
                // row to look at, so nobody looks: it is under an older epoch.
                erasure.destroyedUnder = max(erasure.destroyedUnder, erasure.epoch - 1)
            } else if let wrapped = try rows[rows.keys.wrappedKey(id)],
                let header = try? WrappedHeader(of: wrapped.bytes[...])
            {
                erasure.destroyedUnder = max(erasure.destroyedUnder, header.wrapEpoch.number)
            }
            // An empty row says "destroyed", which is not the same as "not here yet".
            rows.put(rows.keys.wrappedKey(id), .empty)
        }
        rows.put(rows.keys.keyErasure, erasure)
        rows.note(.keysDestroyed(keyIDs))
    }
}
