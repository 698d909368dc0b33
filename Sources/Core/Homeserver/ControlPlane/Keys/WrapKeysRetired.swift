package import Primitives
import Projections

/// A fact that retires the wrap keys up to an epoch, because removed nodes may still hold them.
package struct WrapKeysRetired: FactPayload {
    package static var kind: UInt8 { 192 }
    package var restoreRule: RestoreRule { .undo }
    /// The highest retired wrap epoch.
    package var epoch: UInt32
    /// The number of nodes that had been removed. A higher number requires another retirement.
    package var removedNodes: UInt32

    package init(epoch: UInt32 = 0, removedNodes: UInt32 = 0) {
        self.epoch = epoch
        self.removedNodes = removedNodes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(epoch)
        writer.u32(removedNodes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.u32()
        removedNodes = try reader.u32()
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        var erasure = try rows.erasure()
        erasure.retired.epoch = max(erasure.retired.epoch, epoch)
        erasure.retired.removedNodes = max(erasure.retired.removedNodes, removedNodes)
        rows.put(rows.keys.keyErasure, erasure)
    }
}
