package import Encryption
package import KeyValue
import Platform
internal import Primitives
import Primitives
internal import Synchronization

/// An authenticated record of the current version of each small file that carries authority. It
/// detects that such a file was changed, added, deleted or replaced by an older copy.
///
/// The node key ring states that the seal must exist, and the log database stores the seal's
/// version. Until the key ring requires the seal, it is kept only in memory.
///
/// - SeeAlso: `Specs/Formats/DataDirectory.md`
package final class DirectorySeal: Sendable {
    /// A file whose hash the seal stores.
    package enum File: String, CaseIterable, Sendable {
        case peers
        case auditSpool = "unrecorded"
        case localLocks = "locks"

        /// Whether the directory that a recovery builds takes over the file.
        fileprivate var survivesRecovery: Bool { self != .peers }
    }

    /// A file that the node can do without. It has a MAC, but the seal does not store its version.
    package enum Cache: String, CaseIterable, Sendable {
        case closedTimestamp = "closed"
        case alerts
        case contact
    }

    private struct State {
        var record: SealRecord
        var authenticator: FileAuthenticator
        var log: (any KeyValueStore)?
        /// The seal of the directory that has taken over the files that survive a recovery.
        var successor: DirectorySeal?
    }

    private static let name = "seal"
    /// Two copies, so that one corrupt file does not prevent a start.
    private static let copies = ["/seal", "/keys/SEAL"]

    package let directory: String
    private let state: Mutex<State>

    /// Loads the seal of a locked data directory.
    ///
    /// - Parameter isNew: Whether the directory has no data yet, so that a seal may be created.
    package init(in directory: String, ring: KeyRing, isNew: Bool) throws {
        let authenticator = FileAuthenticator(ring)
        let found = Self.copies.compactMap { copy in
            (try? readSmallFile(directory + copy))
                .flatMap { authenticator.verified($0, as: Self.name) }
                .flatMap { try? SealRecord(decoding: $0) }
        }
        guard !found.isEmpty || isNew || !authenticator.isRequired else {
            throw Self.tampered("\(directory)/seal and its copy are missing or were modified")
        }
        var record = found.max { $0.sequence < $1.sequence } ?? SealRecord(id: Entropy.bytes(16))
        if !authenticator.isRequired {
            for file in File.allCases {
                let hash = SealRecord.hash(of: try readSmallFile("\(directory)/\(file.rawValue)"))
                record.hashes[file] = [hash, hash]
            }
        } else if found != [record, record] {
            try Self.store(record, in: directory, authenticator)
        }
        self.directory = directory
        state = Mutex(State(record: record, authenticator: authenticator))
    }

    // MARK: Files

    /// Returns the contents of a file, or nil if it rightly does not exist.
    ///
    /// - Throws: `E-NODE-TAMPERED` if the file is not as this node last wrote it.
    package func read(_ file: File) throws -> [UInt8]? {
        try state.withLock { state in
            if file.survivesRecovery, let next = state.successor { return try next.read(file) }
            return try read(file, acceptedBy: state.record)
        }
    }

    private func read(_ file: File, acceptedBy record: SealRecord) throws -> [UInt8]? {
        let bytes = try readSmallFile(path(file.rawValue))
        guard record.accepts(bytes, as: file) else {
            let problem = bytes == nil ? "is missing" : "is not the file that this node wrote"
            throw Self.tampered("\(path(file.rawValue)) \(problem)")
        }
        return bytes
    }

    /// Durably replaces a file, or deletes it if `bytes` is nil. After a crash, the file has its
    /// old or its new contents, and both are accepted.
    package func write(_ bytes: [UInt8]?, to file: File) throws {
        try state.withLock { state in
            if file.survivesRecovery, let next = state.successor {
                return try next.write(bytes, to: file)
            }
            let path = path(file.rawValue)
            let found = try readSmallFile(path)
            let new = SealRecord.hash(of: bytes)
            let old = state.record.accepts(found, as: file) ? SealRecord.hash(of: found) : new
            try update(&state) { $0.hashes[file] = [old, new] }
            if let bytes {
                try replaceFile(bytes, at: path)
            } else {
                try removeFile(path)
                try Files.syncDirectory(directory)
            }
            try update(&state) { $0.hashes[file] = [new, new] }
        }
    }

    /// Copies the local locks to a directory that replaces this one. Later reads and writes of the
    /// locks and of the audit spool use that directory.
    ///
    /// - Parameter commit: Makes the replacement final. If it throws, nothing is redirected.
    package func redirect(to successor: DirectorySeal, commit: () throws -> Void) throws {
        try state.withLock { state in
            try successor.write(read(.localLocks, acceptedBy: state.record), to: .localLocks)
            try commit()
            state.successor = successor
        }
    }

    /// Returns the contents of a cache, or nil if it is missing, unreadable or not authentic.
    package func read(cache: Cache) -> [UInt8]? {
        guard let bytes = try? readSmallFile(path(cache.rawValue)) else { return nil }
        let authenticator = state.withLock { $0.authenticator }
        return authenticator.isRequired ? authenticator.verified(bytes, as: cache.rawValue) : bytes
    }

    /// Durably replaces a cache.
    package func write(_ bytes: [UInt8], toCache cache: Cache) throws {
        let authenticator = state.withLock { $0.authenticator }
        try replaceFile(
            authenticator.isRequired ? authenticator.tagged(bytes, as: cache.rawValue) : bytes,
            at: path(cache.rawValue)
        )
    }

    // MARK: Key rings

    /// Returns the lowest generation of a key ring that is not an older copy.
    func generation(of kind: KeyRingKind) -> UInt64 {
        state.withLock { $0.record.generations[kind] ?? 0 }
    }

    /// Records the generation that both files of a key ring have reached.
    package func setGeneration(_ generation: UInt64, of kind: KeyRingKind) throws {
        try state.withLock { try update(&$0) { $0.generations[kind] = generation } }
    }

    /// The number of the oldest server key generation that this node may trust. It is stored here
    /// because the log can lose the entry that marked the earlier ones as compromised.
    package var firstTrustedGeneration: UInt32 { state.withLock { $0.record.firstTrusted } }

    /// Durably raises `firstTrustedGeneration`. A lower number changes nothing.
    package func distrustGenerations(before number: UInt32) throws {
        try state.withLock { try update(&$0) { $0.firstTrusted = max($0.firstTrusted, number) } }
    }

    /// Stores the seal and keeps it up to date from now on. Call this before `ring`, which requires
    /// the seal, is written.
    package func activate(for ring: KeyRing) throws {
        let caches = Cache.allCases.map { ($0, read(cache: $0)) }
        try state.withLock { state in
            state.authenticator = FileAuthenticator(ring)
            try Self.store(state.record, in: directory, state.authenticator)
        }
        for case (let cache, let bytes?) in caches { try write(bytes, toCache: cache) }
    }

    // MARK: The seal's own version

    /// Checks the seal against the version that the log database stores, and stores every later
    /// version there. An older seal is then accepted only together with an older log.
    package func bind(to log: any KeyValueStore) throws {
        try state.withLock { state in
            let stored = try log.get(Array(Self.name.utf8), in: .default)
            guard stored.map(state.record.isAtLeast) ?? true else {
                throw Self.tampered("\(path(Self.name)) or the key ring is older than the log")
            }
            state.log = log
            if state.authenticator.isRequired, stored != state.record.version {
                Self.storeVersion(state)
            }
        }
    }

    private func update(_ state: inout State, _ change: (inout SealRecord) -> Void) throws {
        var record = state.record
        change(&record)
        guard record != state.record else { return }
        guard state.authenticator.isRequired else { return state.record = record }
        // A failed write may have reached one copy, so its number is not used again.
        state.record.sequence += 1
        record.sequence = state.record.sequence
        try Self.store(record, in: directory, state.authenticator)
        state.record = record
        Self.storeVersion(state)
    }

    private static func storeVersion(_ state: State) {
        var batch = WriteBatch()
        batch.put(Array(name.utf8), state.record.version, in: .default)
        // The stored version may lag. A failure of the log stops the node at its next write.
        try? state.log?.write(batch, sync: false)
    }

    private static func store(
        _ record: SealRecord,
        in directory: String,
        _ authenticator: FileAuthenticator
    ) throws {
        let bytes = authenticator.tagged(record.encoded, as: name)
        for copy in copies { try replaceFile(bytes, at: directory + copy) }
    }

    private func path(_ name: String) -> String { "\(directory)/\(name)" }

    private static func tampered(_ problem: String) -> KeyError {
        KeyError(
            .nodeTampered,
            "The data directory failed authentication: \(problem)",
            remedy: "Check who can write to the data volume. Then put the original file back, "
                + "replace the node or restore a backup"
        )
    }
}

/// The contents of a seal.
private struct SealRecord: Equatable {
    private static let magic = Array("WBLSEAL1".utf8)

    /// Sixteen random bytes that distinguish this seal from one that was created later.
    let id: [UInt8]
    var sequence: UInt64 = 0
    var firstTrusted: UInt32 = 0
    var generations: [KeyRingKind: UInt64] = [:]
    /// The two accepted hashes of each file. They differ only while the file is being replaced.
    var hashes: [DirectorySeal.File: [Digest]] = [:]

    init(id: [UInt8]) {
        self.id = id
        for file in DirectorySeal.File.allCases { hashes[file] = [.zero, .zero] }
    }

    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard Array(try reader.raw(Self.magic.count)) == Self.magic else {
            throw .invalid("unknown format")
        }
        id = Array(try reader.raw(16))
        sequence = try reader.u64()
        for kind in KeyRingKind.allCases { generations[kind] = try reader.u64() }
        for file in DirectorySeal.File.allCases {
            let old = Digest(try reader.raw(Digest.count))
            hashes[file] = [old, Digest(try reader.raw(Digest.count))]
        }
        firstTrusted = try reader.u32()
        try reader.expectEnd()
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.raw(Self.magic + version)
        for kind in KeyRingKind.allCases { writer.u64(generations[kind] ?? 0) }
        for file in DirectorySeal.File.allCases {
            for hash in hashes[file] ?? [] { writer.raw(hash.bytes) }
        }
        writer.u32(firstTrusted)
        return writer.bytes
    }

    /// The ID and the sequence number.
    var version: [UInt8] {
        var writer = ByteWriter()
        writer.raw(id)
        writer.u64(sequence)
        return writer.bytes
    }

    func isAtLeast(_ other: [UInt8]) -> Bool {
        other.starts(with: id) && !version.lexicographicallyPrecedes(other)
    }

    func accepts(_ bytes: [UInt8]?, as file: DirectorySeal.File) -> Bool {
        hashes[file]?.contains(Self.hash(of: bytes)) ?? false
    }

    /// Returns the hash of a file's contents, or zeros for a file that does not exist.
    static func hash(of bytes: [UInt8]?) -> Digest { bytes.map { Digest(of: $0) } ?? .zero }
}
