package import Encryption
package import Primitives

/// The part of an unfinished base backup that is in the target. Any node can continue from it,
/// because committed entries and sealed Raft snapshots are identical on all replicas.
///
/// - SeeAlso: `Specs/Formats/BackupWriting.md`.
package struct BaseBackupProgress: Hashable, Sendable {
    /// The name of the file in the target.
    package static let name = "base-progress"
    private static let magic = Array("WBLBASE1".utf8)

    /// The objects up to the last one that does not end inside a Raft snapshot.
    package var base: BaseBackup
    /// The index and the timestamp of the last entry of each partition that `base` has begun.
    package var ends: [PartitionID: LogIndex] = [:]
    package var clocks: [PartitionID: HybridTimestamp] = [:]
    package var partial: PartialSnapshot?

    /// The beginning of a Raft snapshot. Only a node that still has this snapshot can continue it.
    package struct PartialSnapshot: Hashable, Sendable {
        /// All objects so far.
        package let base: BaseBackup
        package let partition: PartitionID
        package let digest: Digest
        package let nextChunk: Int

        package init(base: BaseBackup, partition: PartitionID, digest: Digest, nextChunk: Int) {
            self.base = base
            self.partition = partition
            self.digest = digest
            self.nextChunk = nextChunk
        }
    }

    package init(_ base: BaseBackup) { self.base = base }

    /// All objects so far, including those of a partial Raft snapshot.
    package var uploaded: BaseBackup { partial?.base ?? base }

    /// Returns the contents of the file.
    ///
    /// - Parameter scope: The identity of the target, the recovery key and the cluster's history.
    package func signed(by signer: BackupSigner, scope: Digest) throws -> [UInt8] {
        var writer = ByteWriter(reserving: 1_024)
        writer.raw(Self.magic + scope.bytes)
        base.encode(into: &writer)
        writer.positions(ends)
        for partition in ends.keys.sorted() { writer.u64(clocks[partition]?.raw ?? 0) }
        if let partial {
            partial.base.encode(into: &writer)
            writer.u16(partial.partition.raw)
            writer.raw(partial.digest.bytes)
            writer.varint(partial.nextChunk)
        }
        return writer.bytes + (try signer.signature(of: writer.bytes))
    }

    /// Decodes the file. Returns nil if it is corrupt, or has another version, signer or scope.
    package init?(_ bytes: [UInt8], signedBy signer: BackupTrust, scope: Digest) {
        let (body, signature) = BackupSigner.split(bytes)
        let header = Self.magic + scope.bytes
        guard body.starts(with: header), signer.isSignature(signature, of: body) else { return nil }
        var reader = ByteReader(body.dropFirst(header.count))
        try? self.init(from: &reader)
    }

    private init(from reader: inout ByteReader) throws {
        base = try BaseBackup(from: &reader)
        ends = try reader.positions()
        for partition in ends.keys.sorted() {
            clocks[partition] = HybridTimestamp(try reader.u64())
        }
        guard reader.remaining > 0 else { return }
        partial = PartialSnapshot(
            base: try BaseBackup(from: &reader),
            partition: PartitionID(try reader.u16()),
            digest: Digest(try reader.raw(Digest.count)),
            nextChunk: Int(try reader.counter())
        )
        try reader.expectEnd()
    }

    /// Returns whether the target still has all objects.
    package func isStored(in target: BackupTarget) throws -> Bool {
        let chain = uploaded.chain
        guard chain.count > 0 else { return true }
        return try target.objectFiles(.base).count {
            !$0.isParity && chain.object($0.number)?.writer.term == $0.term
        } == chain.count
    }
}
