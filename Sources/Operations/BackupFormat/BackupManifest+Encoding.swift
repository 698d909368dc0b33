import Encryption
import Primitives

/// The signed encoding of a manifest.
extension BackupManifest {
    private static let magic = Array("WBLBACK1".utf8)
    private static let version: UInt16 = 10
    /// The limit on listed objects, which bounds the memory that a short manifest can claim.
    private static let objectsMax: UInt64 = 1 << 21

    /// Throws if `bytes` is a manifest of an older version. The signature is not checked, so that
    /// an older backup of another cluster is also recognised.
    static func checkVersion(of bytes: [UInt8]) throws(ArchiveError) {
        var reader = ByteReader(Array(bytes.dropFirst(magic.count).prefix(2)))
        if bytes.starts(with: magic), let found = try? reader.u16(), (1..<version).contains(found) {
            throw .olderVersion(found)
        }
    }

    package func signed(by signer: BackupSigner) throws -> [UInt8] {
        var writer = ByteWriter(reserving: 1_024)
        writer.raw(Self.magic)
        writer.u16(Self.version)
        encodeTimeline(into: &writer)
        for replaced in [replacedKeys, replacedLog] {
            writer.varint(replaced.count)
            for one in replaced {
                one.chain.encode(into: &writer)
                writer.varint(one.at)
            }
        }
        writer.varint(branches.count)
        for branch in branches {
            writer.varint(branch.at)
            writer.varint(branch.pointInTime)
            branch.earlier.encodeTimeline(into: &writer)
        }
        check.encode(into: &writer)
        return writer.bytes + (try signer.signature(of: writer.bytes))
    }

    /// Encodes the fields that each timeline has.
    private func encodeTimeline(into writer: inout ByteWriter) {
        state.encode(into: &writer)
        writer.varint(lineage.count)
        for restored in lineage {
            writer.u64(restored.history)
            writer.varint(restored.pointInTime)
            writer.positions(restored.ends)
        }
        writer.varint(term)
        writer.varint(number)
        writer.raw(recipient.bytes)
        writer.varint(writtenAt)
        writer.varint(windowDays)
        writer.varint(expiryTime)
        writer.varint(bases.count)
        for base in bases { base.encode(into: &writer) }
        for chain in [merged, log, keys] { chain.encode(into: &writer) }
        writer.positions(mergedEnds)
        writer.positions(ends)
        writer.varint(logBytes)
        BackupInterruption.encode(interruption, into: &writer)
        writer.varint(writerSummary.keys)
        writer.varint(writerSummary.clocks.count)
        for (partition, clock) in writerSummary.clocks.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.u64(clock.raw)
        }
        writer.varint(files.waiting)
        writer.varint(files.since)
        writer.string(checkpoint)
        writer.partitions(stall?.partitions ?? [])
        writer.u64(stall?.othersUntil.raw ?? 0)
    }

    /// Verifies and decodes a manifest.
    ///
    /// - Parameter signer: The expected signer, or nil to skip signature verification.
    package init(_ bytes: [UInt8], signedBy signer: BackupTrust?) throws {
        let (body, signature) = BackupSigner.split(bytes)
        guard body.starts(with: Self.magic) else {
            throw ArchiveError.unrecognized("the file is not a backup manifest")
        }
        if let signer, !signer.isSignature(signature, of: body) {
            throw ArchiveError.unrecognized(
                "the signature of the manifest is invalid: the manifest is corrupt or "
                    + "belongs to another cluster, or the server keys were stolen and the manifest "
                    + "needs the recovery file from before or after `warbler backup reissue`"
            )
        }
        var header = ByteReader(Array(body.dropFirst(Self.magic.count).prefix(3)))
        if let version = try? header.u16(), let level = try? header.u8() {
            if version > Self.version {
                throw ArchiveError.newerVersion("format version \(version)")
            }
            try ArchiveError.checkSupported(FeatureLevel(level))
        }
        do throws(DecodeError) { try self.init(body) } catch {
            throw ArchiveError.corrupt("cannot decode the manifest: \(error)")
        }
    }

    private init(_ body: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(body)
        _ = try reader.raw(Self.magic.count)
        let version = try reader.u16()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        try self.init(timelineFrom: &reader)
        replacedKeys = try Self.replaced(.keys, from: &reader)
        replacedLog = try Self.replaced(.log, from: &reader)
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            branches.append(
                Branch(
                    at: try reader.wallTime(),
                    pointInTime: try reader.wallTime(),
                    earlier: try BackupManifest(timelineFrom: &reader)
                )
            )
        }
        check = try BackupCheckState(from: &reader)
        try reader.expectEnd()
        guard chains.reduce(0, { $0 + min($1.count, Self.objectsMax) }) < Self.objectsMax else {
            throw .invalid("too many objects")
        }
    }

    private init(timelineFrom reader: inout ByteReader) throws(DecodeError) {
        let state = try SnapshotManifest(from: &reader)
        var lineage: [RestorePoint] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            lineage.append(
                RestorePoint(
                    history: try reader.u64(),
                    pointInTime: try reader.wallTime(),
                    ends: try reader.positions()
                )
            )
        }
        self.init(
            state,
            lineage: lineage,
            term: try reader.varint(),
            number: try reader.counter(),
            recipient: KeyFingerprint(try reader.raw(KeyFingerprint.count)),
            writtenAt: try reader.wallTime()
        )
        windowDays = UInt64(try reader.count(limit: Int(UInt32.max)))
        expiryTime = try reader.wallTime()
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            bases.append(try BaseBackup(from: &reader))
        }
        merged = try BackupChain(.merged, from: &reader)
        log = try BackupChain(.log, from: &reader)
        keys = try BackupChain(.keys, from: &reader)
        mergedEnds = try reader.positions()
        ends = try reader.positions()
        logBytes = try reader.counter()
        interruption = try BackupInterruption.decode(from: &reader)
        writerSummary.keys = try reader.counter()
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            writerSummary.clocks[PartitionID(try reader.u16())] = HybridTimestamp(try reader.u64())
        }
        files.waiting = try reader.counter()
        files.since = try reader.wallTime()
        checkpoint = try reader.string()
        stall = BackupStall(try reader.partitions(), othersUntil: HybridTimestamp(try reader.u64()))
    }

    private static func replaced(
        _ kind: BackupTarget.Kind,
        from reader: inout ByteReader
    ) throws(DecodeError) -> [Replaced] {
        var replaced: [Replaced] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let chain = try BackupChain(kind, from: &reader)
            replaced.append(Replaced(chain, at: try reader.wallTime()))
        }
        return replaced
    }
}

extension ByteWriter {
    mutating func partitions(_ partitions: [PartitionID]) {
        varint(partitions.count)
        for partition in partitions { u16(partition.raw) }
    }
}

extension ByteReader {
    mutating func partitions() throws(DecodeError) -> [PartitionID] {
        var partitions: [PartitionID] = []
        for _ in 0..<(try count(limit: remaining)) { partitions.append(PartitionID(try u16())) }
        return partitions
    }
}
