package import AdminProtocol
package import Configuration
package import Encryption
import Glibc
package import KeyFiles
package import KeyValue
package import Logging
package import MessageLog
package import MultiRaft
import Observability
import Platform
package import Primitives
import Projections
package import RocksKeyValue
import Synchronization

/// The storage mode of a node. Only `--bench` differs from a normal start.
package struct StoreMode: Sendable {
    package var isBench: Bool

    package init(isBench: Bool = false) { self.isBench = isBench }

    /// The name that is stored in the data directory at the first start. A store opens only in the
    /// mode in which it was created.
    package var name: String { isBench ? "bench" : "encrypted" }
}

/// An open data directory: the key rings, log, state store and durability watermark of a node.
package struct NodeFiles: Sendable {
    package let directory: String
    /// The risks in the way that the root key is stored.
    private let rootWarnings: [KeyError]
    package let keyRings: NodeKeyRings
    package var nodeRing: KeyRingService<KeyRing> { keyRings.node }
    package var clusterRing: KeyRingService<ClusterKeyRing> { keyRings.cluster }
    package var auditSpool: AuditSpool { AuditSpool(keyRings.seal) }
    let dataKeys: DataKeyring
    /// The log database. It is not writable if the purpose is `readOnly`.
    package let log: RocksKeyValueStore
    let logDatabase: LogDatabase<RocksKeyValueStore>
    package let state: RocksKeyValueStore
    package let watermark: WatermarkStore
    let encryption: RocksOptions.Encryption

    /// Locks and validates the data directory. Call this once per process, before opening any of
    /// its files.
    ///
    /// - Parameters:
    ///   - initialises: Whether an empty directory becomes a new server.
    ///   - bootstrap: Called if seeds are configured and the directory belongs to no cluster.
    package static func claim(
        _ configuration: Configuration,
        _ mode: StoreMode,
        initialises: Bool = false,
        bootstrap: () throws -> Void = {}
    ) throws {
        try claimDirectory(configuration.data.directory)
        try RecoveredDirectory.finish(in: configuration.data.directory)
        try? RecoveredDirectory.removeOld(in: configuration.data.directory)
        try RestoreMarker.checkIsAbsent(in: configuration.data.directory)
        if !configuration.cluster.seeds.isEmpty, try needsCluster(configuration.data.directory) {
            try bootstrap()
        }
        guard try !isLeftOver(configuration.data.directory) else {
            // A crash may have occurred between the destruction of the two key rings.
            let ring = ClusterKeyRingFile(directory: configuration.data.directory + "/keys")
            if ring.exists { try ring.destroy() }
            throw StartFailure(
                .nodeRemoved,
                "This node was removed from its cluster and its keys were destroyed, so "
                    + "the data in \(configuration.data.directory) cannot be decrypted. To "
                    + "rejoin, run `warbler cluster add NAME` on a cluster member, then run the "
                    + "printed command on this machine."
            )
        }
        try JoinMarker.checkNotInterrupted(configuration.data.directory)
        // Benchmarks routinely start with an emptied directory.
        try DataDirectoryIdentity(configuration, mode).check(in: configuration.data.directory) {
            guard !initialises, !mode.isBench else { return }
            throw StartFailure(
                .nodeEmpty,
                "The data directory \($0) is empty. If it should contain data, check that its disk "
                    + "is mounted. To create a new server, run `warbler setup` or `warblerd --init`."
            )
        }
        try checkSettings(configuration)
        try RebuildCheck.removeLeftovers(in: configuration.data.directory)
    }

    /// Refuses the settings that need a higher feature level than the directory has recorded.
    private static func checkSettings(_ configuration: Configuration) throws {
        let level = try DataDirectoryIdentity.read(in: configuration.data.directory).level
        let refused = configuration.settingsRefused(at: level)
        guard !refused.isEmpty else { return }
        throw StartFailure(
            .nodeVersion,
            "These settings are not available at feature level \(level): "
                + "\(refused.joined(separator: ", ")). Remove them until you have upgraded all "
                + "nodes and run `warbler cluster finalize`."
        )
    }

    /// Locks the data directory for this process. A directory that this release cannot use is
    /// refused before any file is created or changed.
    package static func claimDirectory(_ directory: String) throws {
        do { try DataDirectoryLinks.checkAreAbsent(in: directory) } catch {
            throw StartFailure(error)
        }
        // During an interrupted quorum loss recovery, only the second path may have an identity.
        for path in [directory, RecoveredDirectory.path(in: directory)] {
            try DataDirectoryIdentity.checkVersion(in: path, for: BuildInfo.release)
        }
        try createDirectory(directory)
        try lock(directory)
    }

    /// Returns whether a directory is the remains of a node that was removed from its cluster.
    ///
    /// The node's key ring is destroyed first, so a node key ring without a cluster key ring was
    /// created in order to rejoin.
    package static func isLeftOver(_ directory: String) throws -> Bool {
        let keys = directory + "/keys"
        return try PeersFile.readUnverified(in: directory)?.isRemoved == true
            && !(KeyRingFile(directory: keys).exists && ClusterKeyRingFile(directory: keys).exists)
    }

    /// Returns whether a directory has neither data nor a membership through which to fetch data.
    private static func needsCluster(_ directory: String) throws -> Bool {
        try isLeftOver(directory) || JoinMarker.isInterrupted(directory)
            || !hasLog(directory) && PeersFile.readUnverified(in: directory) == nil
    }

    package static func hasLog(_ directory: String) -> Bool { exists(directory + "/log/CURRENT") }

    /// The root key from the environment, whose variable was erased when it was read.
    static let environmentKey = Mutex<(variable: String, key: RootKey)?>(nil)

    /// Loads the root key from its provider. It can be called repeatedly.
    package static func rootKey(_ configuration: Configuration) throws -> RootKey {
        let keys = configuration.keys
        if keys.provider == .env, let known = environmentKey.withLock({ $0 }) { return known.key }
        var policy = RootKeyPolicy(dataDirectory: configuration.data.directory)
        policy.requiresSeparateDevice = configuration.keys.requireSeparateRootKey
        let key = try source(keys).load(policy, retryingFor: 30)
        if keys.provider == .env { environmentKey.withLock { $0 = (keys.variable, key) } }
        return key
    }

    /// The purpose for which the log is opened.
    package enum Purpose {
        /// Normal operation.
        case serving
        /// Bulk loading. No data counts as durable until all of it is on disk.
        case filling
        /// Inspection. The log is not modified.
        case readOnly
    }

    /// Opens the files in a claimed directory, and creates those that do not exist.
    package init(
        _ configuration: Configuration,
        for purpose: Purpose,
        root: RootKey? = nil,
        infoLog: @escaping @Sendable (RocksOptions.LogLevel, String) -> Void,
        backgroundError: @escaping @Sendable (StoreError) -> Void
    ) throws {
        let directory = configuration.data.directory
        self.directory = directory
        let root = if let root { root } else { try Self.rootKey(configuration) }
        rootWarnings = root.warnings
        try Self.createDirectory(directory + "/keys")
        // A node that joined received the cluster key ring from its peers and must not create one.
        let isNew = !Self.hasLog(directory) && !Self.exists(PeersFile.path(in: directory))
        if isNew, purpose != .filling {
            // An earlier release may have initialised the directory in which the cluster is created.
            let highest = BuildInfo.release.levels.upperBound
            try DataDirectoryIdentity.raiseLevel(to: highest, in: directory)
        }
        if purpose == .readOnly {
            try FileAuthentication.checkIsComplete(in: directory, root: root.secret, isNew: isNew)
        }
        keyRings = try NodeKeyRings(in: directory, root: root.secret, isNew: isNew)
        let peers = try PeersFile.read(keyRings.seal)
        let migration = FileAuthentication(keyRings, partitions: configuration.partitions.count)
        try migration.setOutdatedRowsAside { infoLog(.warning, $0) }
        try migration.complete { infoLog(.warning, $0) }
        dataKeys = try Self.dataKeys(of: keyRings.node.ring)
        encryption = .keyring(dataKeys)
        func options(_ database: RocksOptions) -> RocksOptions {
            var options = database
            options.infoLog = infoLog
            options.backgroundError = backgroundError
            return options
        }
        watermark = try WatermarkStore(
            path: directory + "/mark",
            partitions: PartitionMap(count: configuration.partitions.count).groups.count,
            authenticator: FileAuthenticator(keyRings.node.ring)
        )
        let rows = options(.state(configuration, encryption))
        var records = options(.log(configuration, encryption))
        if purpose == .filling {
            records.durability = .noWAL
            records.writeBufferBytes = min(records.writeBufferBytes, 32 << 20)
        }
        if purpose == .readOnly {
            state = try RocksKeyValueStore(rows)
            logDatabase = LogDatabase(options: records, rows: state, watermark: watermark.found)
            log = try logDatabase.exists() ? logDatabase.openReadOnly() : logDatabase.open()
            return
        }
        let databases = try NodeDatabases(
            log: records,
            state: rows,
            watermark: watermark.found,
            hasPeers: (peers?.nodes.count ?? 0) > 1,
            isSeeded: Self.exists(directory + "/seeded")
        ) {
            infoLog(.warning, Self.message(about: $0))
        }
        log = databases.log
        state = databases.state
        logDatabase = databases.logDatabase
        if purpose == .serving { try keyRings.seal.bind(to: log) }
    }

    /// Completes a root key rotation if the key provider now supplies the new key.
    package func completeRootRotation(_ configuration: Configuration) throws {
        // The environment changes only with a restart, which completes the rotation.
        guard configuration.keys.provider != .env else { return }
        try keyRings.completeRootRotation { try Self.rootKey(configuration).secret }
    }

    private static func message(about repair: NodeDatabases.DatabaseRepair) -> String {
        switch repair {
        case .rows(let corruption, let original):
            return
                "the state store is corrupt and will be rebuilt from the log "
                + "(\(corruption.message)); the corrupt files were moved to \(original)"
        case .log(let log):
            let files = log.corruptFiles.map(\.description).joined(separator: "; ")
            let whole = log.findings.isEmpty ? "the log cannot be read" : "the log is truncated"
            let what = files.isEmpty ? whole : files
            let loss =
                files.isEmpty || !log.findings.isEmpty
                ? "the missing entries will be copied from other nodes" : "no data was lost"
            let location = log.original.map { "; the original log was moved to \($0)" } ?? ""
            return "\(what): \(loss)\(location)"
        }
    }

    static func dataKeys(of ring: KeyRing) throws -> DataKeyring {
        let current = ring.current(.data)
        let keyring = try current.secret.withExposedBytes { bytes in
            try DataKeyring(
                storeID: ring.storeID,
                keys: [current.epoch: bytes],
                current: current.epoch,
                authenticates: true
            )
        }
        for key in ring.keys where key.kind == .data && key.epoch != current.epoch {
            try keyring.add(key)
        }
        return keyring
    }

    private static func source(_ keys: Configuration.Keys) -> RootKeySource {
        switch keys.provider {
        case .file: .file(path: keys.path)
        case .exec: .command(keys.command)
        case .env: .environment(variable: keys.variable)
        }
    }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    package static func createDirectory(_ path: String) throws {
        if mkdir(path, 0o700) == 0 {
            try syncParentDirectory(of: path)
            return
        }
        guard errno != EEXIST else { return }
        throw StartFailure(
            .diskIO,
            "Cannot create the directory \(path): \(String(cString: strerror(errno)))"
        )
    }

    /// Ensures that only one process uses the directory. The lock is released when the process
    /// exits.
    static func lock(_ directory: String) throws {
        let descriptor: Int32
        do { descriptor = try openForAppending(directory + "/lock") } catch {
            throw StartFailure(error)
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw StartFailure(
                .nodeLocked,
                "Another process is using the data directory \(directory). Stop it first."
            )
        }
    }

    /// Syncs the directory that contains `path`. A new directory entry survives a power failure
    /// only after this.
    package static func syncParentDirectory(of path: String) throws {
        let cut = path.lastIndex(of: "/").map { path[..<$0] } ?? "."
        let directoryPath = cut.isEmpty ? "/" : String(cut)
        let descriptor = open(directoryPath, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { Glibc.close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else {
            let why = String(cString: strerror(errno))
            throw StartFailure(
                .diskIO,
                "Cannot sync the directory \(directoryPath): \(why)"
            )
        }
    }

    /// Returns a copy of the log without the corrupt parts of its files, for listing and accepting
    /// losses.
    package func salvagedLog() throws(AdminFailure) -> SalvagedLog {
        do { return try logDatabase.salvage() } catch {
            let failure = StartFailure(error)
            throw AdminFailure(failure.code, failure.message)
        }
    }

    /// Returns the data key epochs that any file in the data directory uses, including state stores
    /// that were moved aside.
    func referencedDataEpochs() throws -> Set<UInt32> {
        var named: Set<UInt32> = []
        for directoryPath in try Self.subdirectories(in: directory) {
            for file in try RocksKeyValueStore.storedFiles(in: directory + "/" + directoryPath) {
                if let epoch = file.epoch { named.insert(epoch) }
            }
        }
        return named
    }

    /// Returns the names of the subdirectories of `path`.
    static func subdirectories(in path: String) throws -> [String] {
        guard let listing = opendir(path) else {
            let why = String(cString: strerror(errno))
            throw StartFailure(
                .diskIO,
                "Cannot list the directory \(path): \(why)"
            )
        }
        defer { closedir(listing) }
        var names: [String] = []
        while let entry = readdir(listing) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            var status = stat()
            guard name != ".", name != "..", lstat(path + "/" + name, &status) == 0,
                status.st_mode & S_IFMT == S_IFDIR
            else { continue }
            names.append(name)
        }
        return names
    }

    package func close() throws {
        try state.close()
        try log.close()
    }
}

/// The durability watermark file together with its current value, for use by the storage thread.
package final class WatermarkStore: Sendable {
    private struct State: ~Copyable {
        var file: WatermarkFile
        var watermark: DurabilityWatermark
        var isDisowned = false
    }
    private let state: Mutex<State>
    /// The watermark found at startup, or nil for a new node.
    package let found: DurabilityWatermark?

    /// Reads the file without writing it, so that a node that rejects its logs also rejects them at
    /// the next start.
    init(path: String, partitions: Int, authenticator: FileAuthenticator) throws(StoreError) {
        let file = try WatermarkFile(
            path: path,
            partitions: partitions,
            authenticator: authenticator
        )
        found = file.found
        var watermark = file.found ?? DurabilityWatermark(bootEpoch: 0)
        watermark.bootEpoch = DurabilityWatermark.bootEpoch(after: found)
        state = Mutex(State(file: file, watermark: watermark))
    }

    /// Durably stores the new boot epoch and the log positions found at startup, before the
    /// scheduler first runs. The watermark may have lagged behind those positions when the node
    /// crashed.
    package func begin(_ found: [WatermarkEntry]) throws { try save(found) }

    /// Marks the data as rolled back, so that the next start treats it as lost. Later updates of
    /// the watermark are ignored.
    package func disown(_ disks: RolledBackDisks, now: WallTime) throws {
        try state.withLock { state in
            let seconds = UInt32(truncatingIfNeeded: now.milliseconds / 1_000)
            state.watermark.invalidateReplicas(disks, seconds: seconds)
            state.isDisowned = true
            try state.file.write(state.watermark)
        }
    }

    package func save(_ entries: [WatermarkEntry]) throws {
        try state.withLock { state in
            guard !state.isDisowned else { return }
            for entry in entries { state.watermark.set(entry) }
            try state.file.write(state.watermark)
        }
    }

    /// The current watermark, for inspecting a running node.
    package var current: DurabilityWatermark { state.withLock { $0.watermark } }
}

extension NodeFiles {
    /// Logs the problems with the root key and the key rings that did not prevent the start.
    package func logKeyWarnings(to logger: Logger) {
        for warning in rootWarnings {
            logger.log(
                .warning,
                "insecure root key location",
                [.code: LogValue(warning.code), .reason: LogValue(warning.fullMessage)]
            )
        }
        for warning in nodeRing.warnings + clusterRing.warnings {
            logger.log(
                .warning,
                "key ring file is corrupt or missing; using its second copy",
                [.code: LogValue(warning.code), .reason: LogValue(warning.message)]
            )
        }
    }
}
