import Encryption
import KeyFiles
import Platform
package import Primitives

/// A file in a backup target that contains keys, log entries or a part of a base backup. Each
/// object can be verified without reading any other object.
package struct BackupObject: Hashable, Sendable {
    package let kind: BackupTarget.Kind
    package let number: UInt64
    package let writer: BackupChain.Writer

    /// The path within the target.
    package var name: String { BackupTarget.object(kind, number, term: writer.term) }

    /// The paths of all copies, beginning with `name`. A key object has two.
    package var names: [String] {
        [name, BackupTarget.ObjectFile(self).secondCopy?.name].compactMap { $0 }
    }

    /// The path of the parity file, or nil if the object has a second copy instead.
    package var parityName: String? { kind == .keys ? nil : name + Parity.suffix }

    /// The paths of all copies and of the parity file.
    package var allNames: [String] { names + (parityName.map { [$0] } ?? []) }

    /// The size above which the object is corrupt, in bytes. Only key objects are not split at
    /// 32 MiB.
    package var bytesMax: Int { kind == .keys ? 1 << 30 : 128 << 20 }

    /// The text that the object's signature covers.
    package var signedName: String { "\(name) \(writer.id)" }
}

/// The last frame of every backup object. It states which log entries the object contains.
package struct BackupObjectSummary: Hashable, Sendable {
    private static let version: UInt8 = 1

    /// The index of each partition's last entry before this object.
    package var starts: [PartitionID: LogIndex]
    /// The index of each partition's last entry in this object or before it.
    package var ends: [PartitionID: LogIndex]
    /// The time up to which all partitions are complete with this object, or zero if it is unknown.
    package var clock: HybridTimestamp

    package init(
        starts: [PartitionID: LogIndex] = [:],
        ends: [PartitionID: LogIndex] = [:],
        clock: HybridTimestamp = .zero
    ) {
        self.starts = starts
        self.ends = ends
        self.clock = clock
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 16 + 8 * (starts.count + ends.count))
        writer.u8(Self.version)
        writer.positions(starts)
        writer.positions(ends)
        writer.u64(clock.raw)
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        starts = try reader.positions()
        ends = try reader.positions()
        clock = HybridTimestamp(try reader.u64())
        try reader.expectEnd()
    }
}

/// The decrypted contents of a backup object whose signature has been verified.
package struct BackupObjectContents: Sendable {
    /// The encoded items. The caller must wipe those of a key object. It is empty if the
    /// credentials cannot decrypt the object.
    package var frames: [[UInt8]] = []
    package var summary = BackupObjectSummary()
    /// The size of the object, in bytes.
    package var byteCount = 0
    /// The message that the signature covers.
    var signedMessage: [UInt8] = []
}

extension BackupTarget {
    /// The memory that the frames of an object may take before its signature is verified.
    private static let unverifiedBytesMax = 64 << 20
    /// The memory that a frame takes in addition to its contents.
    private static let frameOverheadBytes = 64

    /// Reads, verifies and decrypts an object. Its second copy or its parity makes up for damage.
    ///
    /// - Throws: `ArchiveError.corrupt` if the object is missing or corrupt, and
    ///   `ArchiveError.unreachable` if the transfer failed.
    package func read(
        _ object: BackupObject,
        with credentials: ArchiveCredentials
    ) throws -> BackupObjectContents {
        let first = try read(
            object,
            with: credentials,
            bytesMax: object.bytesMax,
            keeping: Self.unverifiedBytesMax
        )
        guard !first.isComplete else { return first.contents }
        // The signature has confirmed the size, which also limits a file that has changed since.
        let size = first.contents.byteCount
        return try read(object, with: credentials, bytesMax: size, keeping: .max)
            .contents
    }

    /// Verifies an object one frame at a time. Returns the message that its signature covers, or
    /// nil if the object is missing or corrupt.
    func signedMessage(
        of object: BackupObject,
        with credentials: ArchiveCredentials
    ) throws -> [UInt8]? {
        do {
            return try read(
                object,
                with: credentials,
                bytesMax: object.bytesMax,
                keeping: 0
            ).contents.signedMessage
        } catch ArchiveError.corrupt { return nil }
    }

    /// Verifies all copies of an object and its parity, and rewrites the damaged or missing files.
    ///
    /// - Parameter id: The ID that the target must have before anything is written.
    /// - Returns: The names of the damaged files, or nil if the object is beyond repair.
    package func repair(
        _ object: BackupObject,
        with credentials: ArchiveCredentials,
        id: [UInt8]
    ) throws -> [String]? {
        let name = object.name
        guard object.parityName != nil else {
            return try repairCopies(of: object, with: credentials, id: id)
        }
        do {
            let parity = try classifyingErrors(of: name) {
                var file = try storage.open(name, bytesMax: object.bytesMax)
                _ = try read(object, FileStream(rereading: file), with: credentials, keeping: 0)
                let copyBytesMax = Parity.objectCopyBytesMax
                return try Parity.encode(count: file.count, copyBytesMax: copyBytesMax) {
                    try file.read($0)
                }
            }
            return try ensureParity(parity, of: name, id: id)
        } catch ArchiveError.corrupt {
            let rebuilt = try rebuild(name, bytesMax: object.bytesMax) { bytes in
                let file = try FileStream(contents: bytes)
                return (try? read(object, file, with: credentials, keeping: 0)).map { _ in bytes }
            }
            guard let rebuilt else { return nil }
            try check(id: id)
            try storage.write(rebuilt, as: name)
            return try [name] + ensureParity(Parity.encode(rebuilt), of: name, id: id)
        }
    }

    private func repairCopies(
        of object: BackupObject,
        with credentials: ArchiveCredentials,
        id: [UInt8]
    ) throws -> [String]? {
        let damaged = try object.names.filter { name in
            do {
                _ = try classifyingErrors(of: name) {
                    let file = try storage.open(name, bytesMax: object.bytesMax)
                    return try read(object, file, with: credentials, keeping: 0)
                }
                return false
            } catch ArchiveError.corrupt { return true }
        }
        guard let intact = object.names.first(where: { !damaged.contains($0) }) else { return nil }
        for name in damaged {
            try check(id: id)
            try storage.put(name) { (draft: consuming FileDraft) in
                try storage.copy(intact, bytesMax: object.bytesMax, to: draft)
            }
        }
        return damaged
    }

    /// Reads the first intact copy of an object, or else rebuilds the object from its parity.
    private func read(
        _ object: BackupObject,
        with credentials: ArchiveCredentials,
        bytesMax: Int,
        keeping memoryMax: Int
    ) throws -> (contents: BackupObjectContents, isComplete: Bool) {
        var reasons: [String] = []
        func attempt(_ name: String) throws -> (contents: BackupObjectContents, isComplete: Bool) {
            try classifyingErrors(of: name) {
                let file = try open(object, named: name, bytesMax: bytesMax)
                return try read(object, file, with: credentials, keeping: memoryMax)
            }
        }
        for name in object.names {
            do {
                do { return try attempt(name) } catch ArchiveError.corrupt
                    where name == object.name && downloads?.discard(object) == true
                {
                    // Only the cached copy may be damaged.
                    return try attempt(name)
                }
            } catch ArchiveError.corrupt(let reason) { reasons.append(reason) }
        }
        if object.parityName != nil {
            let rebuilt = try rebuild(object.name, bytesMax: bytesMax) {
                try? read(object, FileStream(contents: $0), with: credentials, keeping: memoryMax)
            }
            if let rebuilt { return rebuilt }
        }
        throw ArchiveError.corrupt(reasons.joined(separator: "; "))
    }

    /// Reports a failed transfer as `ArchiveError.unreachable`, and any other error as corruption.
    private func classifyingErrors<Value>(
        of name: String,
        _ body: () throws -> Value
    ) throws -> Value {
        do { return try body() } catch let error
            where error is StorageError || (error as? SystemFailure)?.isTimeout == true
        {
            throw ArchiveError.unreachable("\(name): \(error)")
        } catch { throw ArchiveError.corrupt("\(name): \(error)") }
    }

    /// Reads one file. The result has no frames if they take more than `memoryMax` bytes.
    private func read(
        _ object: BackupObject,
        _ file: consuming FileStream,
        with credentials: ArchiveCredentials,
        keeping memoryMax: Int
    ) throws -> (contents: BackupObjectContents, isComplete: Bool) {
        var archive = try ArchiveReader(file, as: object.signedName, with: credentials)
        var (contents, memory) = (BackupObjectContents(byteCount: archive.count), 0)
        while var frame = try archive.next() {
            guard archive.canDecrypt else { continue }
            memory += frame.count + Self.frameOverheadBytes
            if memory <= memoryMax {
                contents.frames.append(frame)
            } else {
                Cipher.wipe(&frame)
                while var kept = contents.frames.popLast() { Cipher.wipe(&kept) }
            }
        }
        if let last = contents.frames.popLast() {
            contents.summary = try BackupObjectSummary(last)
        }
        contents.signedMessage = archive.digest.bytes
        return (contents, memory <= memoryMax)
    }
}

extension ByteWriter {
    mutating func positions(_ ends: [PartitionID: LogIndex]) {
        varint(ends.count)
        for (partition, last) in ends.sorted(by: { $0.key < $1.key }) {
            u16(partition.raw)
            varint(last.raw)
        }
    }
}

extension ByteReader {
    /// Reads a varint that is small enough for sums and increments not to overflow.
    mutating func counter() throws(DecodeError) -> UInt64 { UInt64(try count(limit: 1 << 56)) }

    mutating func positions() throws(DecodeError) -> [PartitionID: LogIndex] {
        var ends: [PartitionID: LogIndex] = [:]
        for _ in 0..<(try count(limit: remaining)) {
            let partition = PartitionID(try u16())
            ends[partition] = LogIndex(try counter())
        }
        return ends
    }
}
