package import KeyValue
package import MessageLog
package import RocksKeyValue

/// The `log` and `state` databases of a starting node, each validated and repaired as far as
/// possible.
package struct NodeDatabases: Sendable {
    package let log: RocksKeyValueStore
    package let state: RocksKeyValueStore
    /// Allows the log to be inspected again while it is open.
    package let logDatabase: LogDatabase<RocksKeyValueStore>

    /// A repair that was made while the databases were opened.
    package enum DatabaseRepair: Sendable {
        case log(RepairedLog)
        /// The state store is rebuilt from the log. The corrupt store is kept at `original` until
        /// the next such repair.
        case rows(StoreError, original: String)
    }

    /// Opens both databases.
    ///
    /// - Parameter watermark: The durability watermark as it was found at startup.
    /// - Parameter hasPeers: Whether the configuration lists other nodes of the cluster.
    /// - Parameter isSeeded: Whether this is the first start after a join from a snapshot.
    package init(
        log: RocksOptions,
        state: RocksOptions,
        watermark: DurabilityWatermark?,
        hasPeers: Bool = false,
        isSeeded: Bool = false,
        onRepair: (DatabaseRepair) -> Void
    ) throws {
        func database(
            _ rows: RocksKeyValueStore,
            _ check: StateStoreCheck? = nil
        ) -> LogDatabase<RocksKeyValueStore> {
            var database = LogDatabase(options: log, rows: rows, watermark: watermark)
            database.hasPeers = hasPeers
            database.isSeeded = isSeeded && hasPeers
            database.checkRows = { if let corruption = check?.result() { throw corruption } }
            return database
        }
        func open(
            _ database: LogDatabase<RocksKeyValueStore>
        ) -> Result<
            RocksKeyValueStore, any Error
        > {
            Result { try database.open { onRepair(.log($0)) } }
        }
        var rows: RocksKeyValueStore
        do throws(StoreError) { rows = try RocksKeyValueStore(state) } catch {
            guard error.code == .corruption else { throw error }
            rows = try Self.recreate(state, error, onRepair)
        }
        // Run the check concurrently with the validation of the log, which takes about as long.
        let check = StateStoreCheck(of: rows)
        var logDatabase = database(rows, check)
        var opened = open(logDatabase)
        if let corruption = check.result() {
            guard corruption.code == .corruption else { throw corruption }
            try rows.close(flushing: false)
            rows = try Self.recreate(state, corruption, onRepair)
            logDatabase = database(rows)
            // The log was validated against the corrupt state store, which may have caused the
            // failure.
            if case .failure = opened { opened = open(logDatabase) }
        }
        self.log = try opened.get()
        self.state = rows
        self.logDatabase = logDatabase
    }

    private static func recreate(
        _ options: RocksOptions,
        _ corruption: StoreError,
        _ onRepair: (DatabaseRepair) -> Void
    ) throws(StoreError) -> RocksKeyValueStore {
        let kept = options.path + "-damaged"
        try DatabaseCopy.remove(kept)
        _ = try DatabaseCopy.setAside(options.path, at: kept)
        onRepair(.rows(corruption, original: kept))
        return try RocksKeyValueStore(options)
    }
}
