package import Primitives
import Projections

/// The next key IDs again, up to and including `through`: live keys wrapped under `epoch`, and
/// which of them were destroyed.
package struct KeysRestated: FactPayload {
    package static var kind: UInt8 { 73 }
    package static var retention: Retention { .kept }
    package var epoch: UInt32
    package var through: UInt64
    /// Every ID that was given out before `KeyLogBegun` is restated now.
    package var isLast: Bool
    package var keys: [Key]
    /// In order, apart from each other.
    package var destroyed: [Range<UInt64>]

    package struct Key: Sendable, Hashable {
        package var id: UInt64
        package var wrapped: [UInt8]
        package init(id: UInt64, wrapped: [UInt8]) {
            self.id = id
            self.wrapped = wrapped
        }
    }

    package init(
        epoch: UInt32,
        through: UInt64,
        isLast: Bool,
        keys: [Key],
        destroyed: [Range<UInt64>]
    ) {
        self.epoch = epoch
        self.through = through
        self.isLast = isLast
        self.keys = keys
        self.destroyed = destroyed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(epoch)
        writer.varint(through)
        writer.bool(isLast)
        writer.varint(keys.count)
        for each in keys {
            writer.varint(each.id)
            writer.blob(each.wrapped)
        }
        writer.varint(destroyed.count)
        for each in destroyed {
            writer.varint(each.lowerBound)
            writer.varint(each.upperBound)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.u32()
        through = try reader.varint()
        isLast = try reader.bool()
        keys = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            keys.append(Key(id: try reader.varint(), wrapped: Array(try reader.blob())))
        }
        destroyed = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            let first = try reader.varint()
            let end = try reader.varint()
            guard first <= end, end - first <= UInt64(EntryBody.factsMax) else {
                throw .invalid("invalid range of destroyed keys")
            }
            destroyed.append(first..<end)
        }
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        var erasure = try rows.erasure()
        for key in keys {
            if try rows.isDestroyed(key.id) {
                // Destroyed while this was under way: a copy under the new epoch is in the log.
                erasure.destroyedUnder = max(erasure.destroyedUnder, epoch)
            } else {
                rows.put(rows.keys.wrappedKey(key.id), BareRow(key.wrapped))
            }
        }
        for id in destroyed.joined() where try !rows.isDestroyed(id) {
            rows.put(rows.keys.wrappedKey(id), .empty)
        }
        if erasure.epoch == epoch {
            erasure.through = through
            erasure.isComplete = isLast
        }
        rows.put(rows.keys.keyErasure, erasure)
    }
}

extension RowFolder {
    fileprivate func isDestroyed(_ keyID: UInt64) throws -> Bool {
        try self[keys.wrappedKey(keyID)]?.bytes.isEmpty == true
    }
}
