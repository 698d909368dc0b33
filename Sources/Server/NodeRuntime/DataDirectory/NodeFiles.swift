package import AdminProtocol
package import Configuration
package import Encryption
import Glibc
package import KeyFiles
package import KeyValue
import Keyspace
package import LogFiles
package import MessageLog
package import MultiRaft
package import Primitives
package import RocksKeyValue
import Synchronization
import Platform

/// How the stores are opened. Only `--bench` differs from a normal start.
package struct StoreMode: Sendable {
    package var isBench: Bool
    var isPlain: Bool

    package init(isBench: Bool = false, isPlain: Bool = false) {
        self.isBench = isBench
        self.isPlain = isPlain
    }

    /// Written into the data folder at its first start: a store opens only in the mode it was made.
    package var name: String { isBench ? (isPlain ? "bench-plain" : "bench") : "encrypted" }
}

/// Everything a node has on disk: the data folder, opened.
package struct NodeFiles: Sendable {
    package let directory: String
    package let root: RootKey
    package let nodeRing: RingKeeper<KeyRing>
    package let clusterRing: RingKeeper<ClusterRing>
    let dataKeys: DataKeyring
    /// In a process that only looks, it cannot be written.
    package let log: RocksKeyValueStore
    let logDatabase: LogDatabase<RocksKeyValueStore>
    package let state: RocksKeyValueStore
    package let mark: MarkKeeper
    let encryption: RocksOptions.Encryption

    /// Makes the folder this process's, before anything of it is opened. Once per process.
    package static func claim(_ configuration: Configuration, _ mode: StoreMode) throws {
        try claimFolder(configuration.data.directory)
        try RecoveredFolder.finish(in: configuration.data.directory)
        RecoveredFolder.removeOld(in: configuration.data.directory)
        guard try !isLeftOver(configuration.data.directory) else {
            // A crash may have come between the two.
            let ring = ClusterRingFile(directory: configuration.data.directory + "/keys")
            if ring.exists { try ring.destroy() }
            throw StartFailure(
                "E-NODE-REMOVED",
                "This node was removed from its cluster and its keys were destroyed, so "
                    + "the data in \(configuration.data.directory) cannot be decrypted. To "
                    + "rejoin, run `warbler cluster add NAME` on a cluster member, then run the "
                    + "printed command on this machine.",
                exitStatus: 78
            )
        }
        try RestoreMarker.checkIsAbsent(in: configuration.data.directory)
        try JoinCluster.checkIsWhole(configuration.data.directory)
        // Benchmarks begin anew all the time.
        let known = mode.isBench ? nil : KnownFolders(configuration.keys)
        try FolderIdentity(configuration, mode).check(
            in: configuration.data.directory,
            willBegin: { try known?.checkIsNew($0) }
        )
        known?.note(configuration.data.directory)
        try RebuildCheck.removeLeftovers(in: configuration.data.directory)
    }

    /// Locks the data directory for this process. A directory of another format version is refused
    /// before any file is created or changed.
    package static func claimFolder(_ directory: String) throws {
        try FolderIdentity.checkVersion(in: directory)
        // During an interrupted quorum loss recovery, the identity file may exist only here.
        try FolderIdentity.checkVersion(in: RecoveredFolder.path(in: directory))
        try makeFolder(directory)
        try lock(directory)
    }

    /// Whether a folder is what remains of a node that was removed from its cluster. Its own ring is destroyed
    /// first: one that is there without the cluster's was made to join again.
    static func isLeftOver(_ directory: String) throws -> Bool {
        let keys = directory + "/keys"
        return try PeersFile.read(in: directory)?.isRemoved == true
            && !(KeyRingFile(directory: keys).exists && ClusterRingFile(directory: keys).exists)
    }

    package static func hasLog(_ directory: String) -> Bool { exists(directory + "/log/CURRENT") }

    package static func rootKey(_ configuration: Configuration) throws -> RootKey {
        var policy = RootKeyPolicy(dataDirectory: configuration.data.directory)
        policy.requiresSeparateDevice = configuration.keys.requireSeparateRootKey
        return try source(configuration.keys).load(policy, retryingFor: 30)
    }

    /// What the log is opened for.
    package enum Purpose {
        /// To go on with it.
        case serving
        /// To fill it: nothing counts before all of it is on the disk.
        case filling
        /// To look at it: not a byte of it changes.
        case looking
    }

    /// Opens what is there or makes what is not, in a claimed folder.
    package init(
        _ configuration: Configuration,
        _ mode: StoreMode,
        for purpose: Purpose,
        root: RootKey? = nil,
        infoLog: @escaping @Sendable (RocksOptions.LogLevel, String) -> Void,
        backgroundError: @escaping @Sendable (StoreError) -> Void
    ) throws {
        let directory = configuration.data.directory
        self.directory = directory
        let root = if let root { root } else { try Self.rootKey(configuration) }
        self.root = root
        let keys = directory + "/keys"
        try Self.makeFolder(keys)
        let peers = try PeersFile.read(in: directory)
        // Whoever joined has the cluster's ring from the others, and makes none.
        let isNew = !Self.hasLog(directory) && peers == nil
        nodeRing = try RingKeeper(keys, root: root.secret, isNew: isNew)
        clusterRing = try RingKeeper(keys, root: root.secret, isNew: isNew)
        dataKeys = try Self.dataKeys(of: nodeRing.ring)
        encryption =
            mode.isPlain ? .plain : .keyring(dataKeys)
        func options(_ database: RocksOptions) -> RocksOptions {
            var options = database
            options.infoLog = infoLog
            options.backgroundError = backgroundError
            return options
        }
        mark = try MarkKeeper(
            path: directory + "/mark",
            partitions: PartitionMap(count: configuration.partitions.count).groups.count
        )
        let rows = options(.state(configuration, encryption))
        var records = options(.log(configuration, encryption))
        if purpose == .filling {
            records.durability = .noWAL
            records.writeBufferBytes = min(records.writeBufferBytes, 32 << 20)
        }
        if purpose == .looking {
            state = try RocksKeyValueStore(rows)
            logDatabase = LogDatabase(options: records, rows: state, mark: mark.found)
            log = try logDatabase.isThere() ? logDatabase.look() : logDatabase.open()
            return
        }
        let databases = try NodeDatabases(
            log: records,
            state: rows,
            mark: mark.found,
            hasPeers: (peers?.nodes.count ?? 0) > 1
        ) {
            infoLog(.warning, Self.message(about: $0))
        }
        log = databases.log
        state = databases.state
        logDatabase = databases.logDatabase
    }

    private static func message(about mended: NodeDatabases.Mended) -> String {
        switch mended {
        case .rows(let damage, let original):
            return
                "the state store is corrupt and will be rebuilt from the log "
                + "(\(damage.message)); the corrupt files were moved to \(original)"
        case .log(let log):
            let files = log.damage.map(\.description).joined(separator: "; ")
            let whole = log.findings.isEmpty ? "the log cannot be read" : "the log is truncated"
            let what = files.isEmpty ? whole : files
            let loss =
                files.isEmpty || !log.findings.isEmpty
                ? "the missing entries will be copied from other nodes" : "no data was lost"
            let place = log.original.map { "; the original log was moved to \($0)" } ?? ""
            return "\(what): \(loss)\(place)"
        }
    }

    private static func dataKeys(of ring: KeyRing) throws -> DataKeyring {
        let current = ring.current(.data)
        let keyring = try current.secret.withExposedBytes { bytes in
            try DataKeyring(
                storeID: ring.storeID,
                keys: [current.epoch: bytes],
                current: current.epoch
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

    private static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    package static func makeFolder(_ path: String) throws {
        if mkdir(path, 0o700) == 0 {
            try syncFolder(of: path)
            return
        }
        guard errno != EEXIST else { return }
        throw StartFailure(
            "E-DISK-IO",
            "Cannot create the directory \(path): \(String(cString: strerror(errno)))",
            exitStatus: 74
        )
    }

    /// One process per data folder. The lock goes with the process.
    private static func lock(_ directory: String) throws {
        let descriptor = open(directory + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            let reason = String(cString: strerror(errno))
            throw StartFailure(
                "E-DISK-IO",
                "Cannot open the lock file in the data directory \(directory): \(reason)",
                exitStatus: 74
            )
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw StartFailure(
                "E-NODE-LOCKED",
                "Another process is using the data directory \(directory). Stop it first.",
                exitStatus: 75
            )
        }
    }

    /// A new name in a folder is there after a power cut only when the folder is synced too.
    package static func syncFolder(of path: String) throws {
        let cut = path.lastIndex(of: "/").map { path[..<$0] } ?? "."
        let folder = cut.isEmpty ? "/" : String(cut)
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { Glibc.close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else {
            let why = String(cString: strerror(errno))
            throw StartFailure(
                "E-DISK-IO",
                "Cannot sync the directory \(folder): \(why)",
                exitStatus: 74
            )
        }
    }

    /// The log without what is damaged of its files, to name losses in and to accept them.
    package func undamagedLog() throws(AdminFailure) -> UndamagedLog {
        do { return try logDatabase.undamaged() } catch {
            let failure = StartFailure(error)
            throw AdminFailure(code: failure.code, message: failure.message)
        }
    }

    /// The data-key epochs that a file of this data folder is under, among them those of rows that
    /// were set aside.
    func namedDataEpochs() throws -> Set<UInt32> {
        var named: Set<UInt32> = []
        for folder in try Self.folders(in: directory) {
            for file in try RocksKeyValueStore.storedFiles(in: directory + "/" + folder) {
                if let epoch = file.epoch { named.insert(epoch) }
            }
        }
        return named
    }

    /// Names of the folders in a folder.
    static func folders(in path: String) throws -> [String] {
        guard let listing = opendir(path) else {
            let why = String(cString: strerror(errno))
            throw StartFailure(
                "E-DISK-IO",
                "Cannot list the directory \(path): \(why)",
                exitStatus: 74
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

/// The mark file with what it should hold, for the storage thread.
package final class MarkKeeper: Sendable {
    private struct State: ~Copyable {
        var file: MarkFile
        var mark: Mark
        var isDisowned = false
    }
    private let state: Mutex<State>
    /// What was there at start; nil for a new node.
    package let found: Mark?

    /// Looks, and writes nothing: a node that refuses its logs must find them refused again.
    init(path: String, partitions: Int) throws(StoreError) {
        let file = try MarkFile(path: path, partitions: partitions)
        found = file.found
        var mark = file.found ?? Mark(incarnation: 0)
        mark.incarnation = Mark.incarnation(after: found)
        state = Mutex(State(file: file, mark: mark))
    }

    /// Every start raises the incarnation, durably before the first turn, and takes over what was
    /// found: the mark may have lagged behind it when the node died.
    package func begin(_ found: [MarkEntry]) throws { try keep(found) }

    /// The last thing that is written here: the next start counts what is stored as lost.
    package func disown(_ disks: RolledBackDisks, now: WallTime) throws {
        try state.withLock { state in
            let seconds = UInt32(truncatingIfNeeded: now.milliseconds / 1_000)
            state.mark.disown(disks, seconds: seconds)
            state.isDisowned = true
            try state.file.write(state.mark)
        }
    }

    package func keep(_ entries: [MarkEntry]) throws {
        try state.withLock { state in
            guard !state.isDisowned else { return }
            for entry in entries { state.mark.set(entry) }
            try state.file.write(state.mark)
        }
    }

    /// What the file holds by now, for who looks at a running node.
    package var current: Mark { state.withLock { $0.mark } }
}
