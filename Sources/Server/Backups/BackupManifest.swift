package import Encryption
package import Primitives

/// What a target holds, and how far it goes: signed, and open to the servers (`Specs/Reference/Formats/Backup.md`). An object that
/// no manifest names does not count.
package struct BackupManifest: Hashable, Sendable {
    /// Objects of one kind that are to be read one after the other. Each digest is over the one before and the
    /// object's own.
    package struct Chain: Hashable, Sendable {
        /// Objects that one leader wrote, from this number on.
        package struct Run: Hashable, Sendable {
            package var first: UInt64
            package var term: UInt64
        }

        package private(set) var first: UInt64
        /// Below the first where there is none.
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

        /// Of the leader that wrote an object.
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

    /// As of a snapshot that ended here: its clock is how far everything is there.
    package var state: SnapshotManifest
    /// How often the cluster was restored by then, the earliest first.
    package var lineage: [Restored]
    /// Of the control plane's leader, who ships. Who leads no more may not know yet: its manifests count for less.
    package var term: UInt64
    package var number: UInt64
    /// Large objects with records, and behind them small ones.
    package var merged = Chain()
    package var log = Chain()
    /// The last record of each partition that is in a large object, and in any.
    package var mergedEnds: [PartitionID: LogIndex] = [:]
    package var ends: [PartitionID: LogIndex] = [:]
    /// First all keys, and then those that came since.
    package var keys = Chain()
    /// Chains in `keys` and in `log` that others took the place of.
    package var replacedKeys: [Replaced] = []
    package var replacedLog: [Replaced] = []
    /// Where the cluster went on from a restore, the earliest first.
    package var branches: [Branch] = []
    package var proof = Proof()
    package var files = Files()
    /// The newest audit checkpoint in the backup, as a signed note. Empty if there is none yet.
    package var checkpoint = ""

    /// Uploaded files that the log entries refer to but that are not yet in the target.
    package struct Files: Hashable, Sendable {
        package var waiting: UInt64 = 0
        /// Since when the oldest of them is.
        package var since = WallTime.zero

        package init() {}

        package init(waiting: Int, since: WallTime) {
            self.waiting = UInt64(waiting)
            self.since = since
        }
    }

    /// A summary of the writer's data. A node must have this data to continue the backup.
    package struct Proof: Hashable, Sendable {
        /// So many are in `keys`, with those that are destroyed.
        package var keys: UInt64 = 0
        /// When the last record of each partition was recorded, by the ends.
        package var clocks: [PartitionID: HybridTimestamp] = [:]
    }

    package struct Replaced: Hashable, Sendable {
        package var chain: Chain
        package var at: WallTime
        package init(_ chain: Chain, at: WallTime) {
            self.chain = chain
            self.at = at
        }
    }

    /// A restore: the number that was drawn for it, and what was taken over.
    package struct Restored: Hashable, Sendable {
        package var history: UInt64
        package var moment: WallTime
        /// The last records.
        package var ends: [PartitionID: LogIndex]
        package init(history: UInt64, moment: WallTime, ends: [PartitionID: LogIndex]) {
            self.history = history
            self.moment = moment
            self.ends = ends
        }
    }

    package struct Branch: Hashable, Sendable {
        /// Manifests from this term on are of what began with it. When it did.
        package var term: UInt64
        package var at: WallTime
        /// Up to when both have the same.
        package var moment: WallTime
        /// The last object in `merged` that the cluster before had written.
        var object: UInt64
        /// What lies behind these records in the objects up to there is no part of this history.
        var ends: [PartitionID: LogIndex]
    }

    /// Whoever finds out that an earlier history was the better one has a week for it.
    private static let branchKept: UInt64 = 5 * 24 * 3_600_000

    /// Goes on from what an earlier incarnation shipped: records behind these ends are others now.
    package mutating func branch(
        at cut: Common,
        restoredAt: WallTime
    ) {
        branches.append(
            Branch(
                term: Self.firstTerm(of: era),
                at: restoredAt,
                moment: cut.moment,
                object: merged.last,
                ends: cut.ends
            )
        )
        // Small objects are few: what is in them is written again.
        if log.count > 0 {
            replacedLog.append(Replaced(log, at: writtenAt.adding(milliseconds: Self.branchKept)))
        }
        log = Chain(from: log.last + 1)
        mergedEnds = mergedEnds.reduce(into: [:]) { ends, one in
            ends[one.key] = min(one.value, cut.ends[one.key] ?? .zero)
        }
        ends = mergedEnds
        checkpoint = ""
    }

    /// Which of those that shipped here one after the other this is: between them lies a restore.
    package var era: UInt64 { term >> 32 }
    package static func firstTerm(of era: UInt64) -> UInt64 { era << 32 }

    /// What two clusters have in common which were restored since they were one.
    package struct Common: Hashable, Sendable {
        package var moment = WallTime.distantFuture
        /// The last records; all of a partition that is missing.
        package var ends: [PartitionID: LogIndex] = [:]
        package init() {}
    }

    /// Nil where the first is what the second began as.
    package static func common(_ own: [Restored], _ other: [Restored]) -> Common? {
        let shared = zip(own, other).prefix { $0.history == $1.history }.count
        guard shared < own.count || own.count == other.count else { return nil }
        var common = Common()
        for restored in own[shared...] + other[shared...] {
            common.moment = min(common.moment, restored.moment)
            for (partition, last) in restored.ends {
                common.ends[partition] = min(common.ends[partition] ?? last, last)
            }
        }
        return common
    }

    /// The objects with records that were written since a branch.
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

    /// How much of what an object holds of a partition belongs to this history.
    func end(of partition: PartitionID, in object: UInt64) -> LogIndex {
        branches.reduce(LogIndex(.max)) { end, branch in
            branch.object >= object ? min(end, branch.ends[partition] ?? .zero) : end
        }
    }
    /// Names the recovery key.
    package var recipient: KeyFingerprint
    package var writtenAt: WallTime

    package init(
        _ state: SnapshotManifest,
        lineage: [Restored],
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

    // MARK: Bytes

    private static let magic = Array("WBLBACK1".utf8)
    private static let version: UInt16 = 5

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
            writer.varint(restored.moment)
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
            writer.varint(branch.moment)
            writer.varint(branch.object)
            Self.write(branch.ends, into: &writer)
        }
        writer.raw(recipient.bytes)
        writer.varint(writtenAt)
        writer.varint(proof.keys)
        writer.varint(proof.clocks.count)
        for (partition, clock) in proof.clocks.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.u64(clock.raw)
        }
        writer.varint(files.waiting)
        writer.varint(files.since)
        writer.string(checkpoint)
        return writer.bytes + (try signer.signature(of: writer.bytes))
    }

    /// - Parameter signer: Nil where nobody says who it must be.
    package init(_ bytes: [UInt8], signedBy signer: BackupSigner.PublicKey?) throws {
        let body = Array(bytes.dropLast(BackupSigner.signatureCount))
        let signature = Array(bytes.suffix(BackupSigner.signatureCount))
        guard body.starts(with: Self.magic) else {
            throw ArchiveError.foreign("the file is not a backup manifest")
        }
        if let signer, !signer.isSignature(signature, of: body) {
            throw ArchiveError.foreign(
                "the signature of the manifest is invalid: the manifest is corrupt or "
                    + "belongs to another cluster"
            )
        }
        do throws(DecodeError) { try self.init(body) } catch {
            throw ArchiveError.damaged("cannot decode the manifest: \(error)")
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
                Restored(
                    history: try reader.u64(),
                    moment: try reader.wallTime(),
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
                    moment: try reader.wallTime(),
                    object: try reader.varint(),
                    ends: try Self.ends(from: &reader)
                )
            )
        }
        recipient = KeyFingerprint(try reader.raw(KeyFingerprint.count))
        writtenAt = try reader.wallTime()
        proof.keys = try reader.varint()
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            proof.clocks[PartitionID(try reader.u16())] = HybridTimestamp(try reader.u64())
        }
        files.waiting = try reader.varint()
        files.since = try reader.wallTime()
        checkpoint = try reader.string()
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
