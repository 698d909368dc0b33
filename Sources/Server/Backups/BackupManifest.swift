package import Encryption
package import Primitives

/// The signed index of the objects in a backup target and of how far the backup extends.
///
/// The nodes can read the manifest. Objects that no manifest lists are ignored. See
/// `Specs/Reference/Formats/Backup.md`.
package struct BackupManifest: Hashable, Sendable {
    /// A sequence of objects of one kind, protected by a hash chain. Each digest covers the
    /// previous digest and the object's own digest.
    package struct Chain: Hashable, Sendable {
        /// Consecutive objects that one leader wrote, starting at `first`.
        package struct Run: Hashable, Sendable {
            package var first: UInt64
            package var term: UInt64
        }

        package private(set) var first: UInt64
        /// The number of the last object, or `first - 1` if the chain is empty.
        package private(set) var last: UInt64
        package private(set) var digest = Digest.zero
        package private(set) var runs: [Run] = []

        package init(from first: UInt64 = 1) {
            self.first = first
            last = first - 1
        }

        package var count: UInt64 { last + 1 - first }

        package mutating func add(_ object: Digest, term: UInt64) {
            last += 1
            digest = Digest(of: digest.bytes[...], then: object.bytes[...])
            if runs.last?.term != term { runs.append(Run(first: last, term: term)) }
        }

        /// Returns the term of the leader that wrote an object.
        func term(of number: UInt64) -> UInt64 { runs.last { $0.first <= number }?.term ?? 0 }

        fileprivate func encode(into writer: inout ByteWriter) {
            writer.varint(first)
            writer.varint(last)
            writer.raw(digest.bytes)
            writer.varint(runs.count)
            for run in runs {
                writer.varint(run.first)
                writer.varint(run.term)
            }
        }

        fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
            first = try reader.varint()
            last = try reader.varint()
            guard first > 0, last < .max, last + 1 >= first else {
                throw .invalid("object range \(first) to \(last)")
            }
            digest = Digest(try reader.raw(Digest.count))
            for _ in 0..<(try reader.count(limit: reader.remaining)) {
                runs.append(Run(first: try reader.varint(), term: try reader.varint()))
            }
        }
    }

    /// The manifest that a snapshot taken at this point would have. Its clock is the time up to
    /// which the backup is complete.
    package var state: SnapshotManifest
    /// The restores that the cluster has undergone, oldest first.
    package var lineage: [RestorePoint]
    /// The term of the control partition's leader, which writes the backup. A deposed leader may
    /// still be writing, so manifests with a lower term have lower precedence.
    package var term: UInt64
    package var number: UInt64
    /// The large objects of log entries. The small objects in `log` follow them.
    package var merged = Chain()
    package var log = Chain()
    /// The index of each partition's last entry in the large objects. `ends` is the same for all
    /// objects.
    package var mergedEnds: [PartitionID: LogIndex] = [:]
    package var ends: [PartitionID: LogIndex] = [:]
    /// The key objects: a full copy of all keys, followed by the keys that were added since.
    package var keys = Chain()
    /// The superseded chains of `keys`. `replacedLog` is the same for `log`.
    package var replacedKeys: [Replaced] = []
    package var replacedLog: [Replaced] = []
    /// The points at which the cluster continued from a restore, oldest first.
    package var branches: [Branch] = []
    package var writerSummary = WriterSummary()
    package var files = Files()
    /// The newest audit checkpoint in the backup, as a signed note. Empty if there is none yet.
    package var checkpoint = ""
    /// The partitions that hold back `state.clock`, or nil if all partitions end at that time.
    package var stall: BackupStall?

    /// Uploaded files that the log entries refer to but that are not yet in the target.
    package struct Files: Hashable, Sendable {
        package var waiting: UInt64 = 0
        /// The time since which the oldest of these files has been waiting.
        package var since = WallTime.zero

        package init() {}

        package init(waiting: Int, since: WallTime) {
            self.waiting = UInt64(waiting)
            self.since = since
        }
    }

    /// A summary of the writer's data. A node must have this data to continue the backup.
    package struct WriterSummary: Hashable, Sendable {
        /// The number of keys in the key chain, including destroyed keys.
        package var keys: UInt64 = 0
        /// The timestamp of each partition's last entry, as listed in `ends`.
        package var clocks: [PartitionID: HybridTimestamp] = [:]
    }

    /// A superseded chain of objects and the time from which its retention is measured.
    package struct Replaced: Hashable, Sendable {
        package var chain: Chain
        package var at: WallTime
        package init(_ chain: Chain, at: WallTime) {
            self.chain = chain
            self.at = at
        }
    }

    /// A restore, with its random history ID and the point up to which data was restored.
    package struct RestorePoint: Hashable, Sendable {
        package var history: UInt64
        package var pointInTime: WallTime
        /// The index of each partition's last restored entry.
        package var ends: [PartitionID: LogIndex]
        package init(history: UInt64, pointInTime: WallTime, ends: [PartitionID: LogIndex]) {
            self.history = history
            self.pointInTime = pointInTime
            self.ends = ends
        }
    }

    /// A point at which the backup continued with a new history after a restore.
    package struct Branch: Hashable, Sendable {
        /// The first term of the branch. Manifests from this term onwards belong to the new
        /// history, which started at the time `at`.
        package var term: UInt64
        package var at: WallTime
        /// The time up to which the old and new histories are identical.
        package var pointInTime: WallTime
        /// The last object in `merged` that the cluster wrote before the restore.
        var object: UInt64
        /// The last shared entry of each partition. Later entries in the objects up to `object`
        /// belong to the old history.
        var ends: [PartitionID: LogIndex]
    }

    /// The additional retention of the old history's small objects, in milliseconds. It gives an
    /// administrator a week in total to return to that history.
    private static let branchRetention: UInt64 = 5 * 24 * 3_600_000

    /// Continues a backup that was written before a restore. Entries after `cut` are superseded by
    /// the new history.
    package mutating func branch(
        at cut: CommonHistory,
        restoredAt: WallTime
    ) {
        branches.append(
            Branch(
                term: Self.firstTerm(of: era),
                at: restoredAt,
                pointInTime: cut.pointInTime,
                object: merged.last,
                ends: cut.ends
            )
        )
        // There are few small objects, so their entries are simply written again.
        if log.count > 0 {
            replacedLog.append(
                Replaced(log, at: writtenAt.adding(milliseconds: Self.branchRetention))
            )
        }
        log = Chain(from: log.last + 1)
        mergedEnds = mergedEnds.reduce(into: [:]) { ends, one in
            ends[one.key] = min(one.value, cut.ends[one.key] ?? .zero)
        }
        ends = mergedEnds
        checkpoint = ""
        stall = nil
    }

    /// The sequence number of the timeline that wrote this manifest. Consecutive eras are separated
    /// by a restore.
    package var era: UInt64 { term >> 32 }
    package static func firstTerm(of era: UInt64) -> UInt64 { era << 32 }

    /// The history that two clusters share after restores caused them to diverge.
    package struct CommonHistory: Hashable, Sendable {
        package var pointInTime = WallTime.distantFuture
        /// The last shared entry of each partition. A partition that is not listed is shared
        /// completely.
        package var ends: [PartitionID: LogIndex] = [:]
        package init() {}
    }

    /// Returns the history that two lineages share, or nil if `own` is a strict prefix of `other`.
    package static func common(_ own: [RestorePoint], _ other: [RestorePoint]) -> CommonHistory? {
        let shared = zip(own, other).prefix { $0.history == $1.history }.count
        guard shared < own.count || own.count == other.count else { return nil }
        var common = CommonHistory()
        for restored in own[shared...] + other[shared...] {
            common.pointInTime = min(common.pointInTime, restored.pointInTime)
            for (partition, last) in restored.ends {
                common.ends[partition] = min(common.ends[partition] ?? last, last)
            }
        }
        return common
    }

    /// Returns the names of the log entry objects that were written after `branch`.
    func objects(behind branch: Branch) -> [String] {
        [(BackupTarget.Kind.merged, merged, branch.object + 1), (.log, log, log.first)].flatMap {
            kind,
            chain,
            first in
            (first..<chain.last + 1).map {
                BackupTarget.object(kind, $0, term: chain.term(of: $0))
            }
        }
    }

    /// Returns the highest index of `partition` in `object` that belongs to this history.
    func end(of partition: PartitionID, in object: UInt64) -> LogIndex {
        branches.reduce(LogIndex(.max)) { end, branch in
            branch.object >= object ? min(end, branch.ends[partition] ?? .zero) : end
        }
    }
    /// The fingerprint of the recovery key.
    package var recipient: KeyFingerprint
    package var writtenAt: WallTime

    package init(
        _ state: SnapshotManifest,
        lineage: [RestorePoint],
        term: UInt64,
        number: UInt64,
        recipient: KeyFingerprint,
        writtenAt: WallTime
    ) {
        self.state = state
        self.lineage = lineage
        self.term = term
        self.number = number
        self.recipient = recipient
        self.writtenAt = writtenAt
    }

    // MARK: Encoding

    private static let magic = Array("WBLBACK1".utf8)
    private static let version: UInt16 = 7

    /// Throws if `bytes` is a manifest of an older version. The signature is not checked, so that an
    /// older backup of another cluster is also recognised.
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
        state.encode(into: &writer)
        writer.varint(lineage.count)
        for restored in lineage {
            writer.u64(restored.history)
            writer.varint(restored.pointInTime)
            Self.write(restored.ends, into: &writer)
        }
        writer.varint(term)
        writer.varint(number)
        for chain in [merged, log, keys] { chain.encode(into: &writer) }
        for ends in [mergedEnds, ends] { Self.write(ends, into: &writer) }
        for replaced in [replacedKeys, replacedLog] {
            writer.varint(replaced.count)
            for one in replaced {
                one.chain.encode(into: &writer)
                writer.varint(one.at)
            }
        }
        writer.varint(branches.count)
        for branch in branches {
            writer.varint(branch.term)
            writer.varint(branch.at)
            writer.varint(branch.pointInTime)
            writer.varint(branch.object)
            Self.write(branch.ends, into: &writer)
        }
        writer.raw(recipient.bytes)
        writer.varint(writtenAt)
        writer.varint(writerSummary.keys)
        writer.varint(writerSummary.clocks.count)
        for (partition, clock) in writerSummary.clocks.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.u64(clock.raw)
        }
        writer.varint(files.waiting)
        writer.varint(files.since)
        writer.string(checkpoint)
        let stalled = stall?.partitions ?? []
        writer.varint(stalled.count)
        for partition in stalled { writer.u16(partition.raw) }
        writer.u64(stall?.othersUntil.raw ?? 0)
        return writer.bytes + (try signer.signature(of: writer.bytes))
    }

    /// Verifies and decodes a manifest.
    ///
    /// - Parameter signer: The expected signer, or nil to skip signature verification.
    package init(_ bytes: [UInt8], signedBy signer: BackupSigner.PublicKey?) throws {
        let body = Array(bytes.dropLast(BackupSigner.signatureCount))
        let signature = Array(bytes.suffix(BackupSigner.signatureCount))
        guard body.starts(with: Self.magic) else {
            throw ArchiveError.unrecognized("the file is not a backup manifest")
        }
        if let signer, !signer.isSignature(signature, of: body) {
            throw ArchiveError.unrecognized(
                "the signature of the manifest is invalid: the manifest is corrupt or "
                    + "belongs to another cluster"
            )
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
        state = try SnapshotManifest(from: &reader)
        lineage = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            lineage.append(
                RestorePoint(
                    history: try reader.u64(),
                    pointInTime: try reader.wallTime(),
                    ends: try Self.ends(from: &reader)
                )
            )
        }
        term = try reader.varint()
        number = try reader.varint()
        merged = try Chain(from: &reader)
        log = try Chain(from: &reader)
        keys = try Chain(from: &reader)
        mergedEnds = try Self.ends(from: &reader)
        ends = try Self.ends(from: &reader)
        replacedKeys = try Self.replaced(from: &reader)
        replacedLog = try Self.replaced(from: &reader)
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            branches.append(
                Branch(
                    term: try reader.varint(),
                    at: try reader.wallTime(),
                    pointInTime: try reader.wallTime(),
                    object: try reader.varint(),
                    ends: try Self.ends(from: &reader)
                )
            )
        }
        recipient = KeyFingerprint(try reader.raw(KeyFingerprint.count))
        writtenAt = try reader.wallTime()
        writerSummary.keys = try reader.varint()
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            writerSummary.clocks[PartitionID(try reader.u16())] = HybridTimestamp(try reader.u64())
        }
        files.waiting = try reader.varint()
        files.since = try reader.wallTime()
        checkpoint = try reader.string()
        var stalled: [PartitionID] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            stalled.append(PartitionID(try reader.u16()))
        }
        stall = BackupStall(stalled, othersUntil: HybridTimestamp(try reader.u64()))
        try reader.expectEnd()
    }

    private static func replaced(
        from reader: inout ByteReader
    ) throws(DecodeError) -> [Replaced] {
        var replaced: [Replaced] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            replaced.append(Replaced(try Chain(from: &reader), at: try reader.wallTime()))
        }
        return replaced
    }

    private static func write(_ ends: [PartitionID: LogIndex], into writer: inout ByteWriter) {
        writer.varint(ends.count)
        for (partition, last) in ends.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.varint(last.raw)
        }
    }

    private static func ends(
        from reader: inout ByteReader
    ) throws(DecodeError) -> [PartitionID: LogIndex] {
        var ends: [PartitionID: LogIndex] = [:]
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            ends[PartitionID(try reader.u16())] = LogIndex(try reader.varint())
        }
        return ends
    }
}
