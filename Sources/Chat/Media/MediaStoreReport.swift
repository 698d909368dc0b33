import Encryption
package import Primitives

extension MediaStoreReport {
    package var lane: PeerLane { .requests }
    /// A node reports only about itself.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The maximum length of each list.
    package static let filesMax = 1_000

    package func encode(into writer: inout ByteWriter) {
        for number in [revision, cachedBytes, freeBytes, damagedCount, repairedCount] {
            writer.varint(number)
        }
        writer.bool(filesToMoveBack != nil)
        if let filesToMoveBack { writer.varint(filesToMoveBack) }
        writer.bool(waitsForBackup)
        writer.string(outage)
        writer.string(failure)
        for files in [suspects, damaged] {
            writer.varint(files.count)
            for file in files {
                writer.raw(file.blob.bytes)
                writer.varint(file.size)
                writer.u16(file.partition.raw)
                writer.varint(file.index.raw)
            }
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        revision = try reader.varint()
        cachedBytes = try reader.varint()
        freeBytes = try reader.varint()
        damagedCount = try reader.varint()
        repairedCount = try reader.varint()
        filesToMoveBack = try reader.bool() ? try reader.varint() : nil
        waitsForBackup = try reader.bool()
        outage = try reader.string()
        failure = try reader.string()
        suspects = try Self.files(from: &reader)
        damaged = try Self.files(from: &reader)
    }

    private static func files(from reader: inout ByteReader) throws(DecodeError) -> [StoredBlob] {
        var files: [StoredBlob] = []
        for _ in 0..<(try reader.count(limit: filesMax)) {
            let blob = Digest(try reader.raw(Digest.count))
            let size = UInt64(try reader.count(limit: StoredBlob.sizeMax))
            let partition = PartitionID(try reader.u16())
            files.append(
                StoredBlob(blob, size: size, in: partition, at: LogIndex(try reader.varint()))
            )
        }
        return files
    }
}
