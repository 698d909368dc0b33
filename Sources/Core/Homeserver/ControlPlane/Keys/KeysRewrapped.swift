package import Primitives
import Projections

/// A fact that contains one batch of a re-wrap, up to and including key ID `through`: the live keys
/// wrapped under `epoch`, and the IDs of the destroyed keys.
package struct KeysRewrapped: FactPayload {
    package static var kind: UInt8 { 73 }
    package var restoreRule: RestoreRule { .keepKeys }
    package var epoch: UInt32
    package var through: UInt64
    /// Whether this batch completes the re-wrap of all IDs that were allocated before
    /// `KeyLogBegun`.
    package var isLast: Bool
    package var keys: [Key]
    /// The IDs of the destroyed keys, as sorted, disjoint ranges.
    package var destroyed: [Range<UInt64>]

    /// A live key, wrapped under the new epoch.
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

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        for key in keys {
            if try rows.isDestroyed(key.id) {
                // The key was destroyed while this fact was in flight, so the log contains a copy
                // under the new epoch.
                erasure.destroyedUnder = max(erasure.destroyedUnder, epoch)
            } else {
                rows.putKey(key.id, wrapped: key.wrapped)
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

extension Projector {
    fileprivate func isDestroyed(_ keyID: UInt64) throws -> Bool {
        try self[keys.wrappedKey(keyID)]?.bytes.isEmpty == true
    }
}
