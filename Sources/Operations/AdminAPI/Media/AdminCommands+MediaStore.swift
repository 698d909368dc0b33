import AdminProtocol
import BackupService
import Homeserver
import MatrixModel
import MultiRaft
import Platform
import Primitives

/// The commands for the media store.
extension AdminCommands {
    func mediaStoreStatus() throws -> MediaStoreStatus {
        try source.mediaStore?.status() ?? MediaStoreStatus()
    }

    func addMediaStore(_ request: MediaStoreAddRequest) throws -> MediaStoreStatus {
        let access = request.access ?? ""
        try checkTarget(request.target, access: access, of: "media store", .mediaStore)
        guard request.cacheBytes ?? 0 >= 0 else {
            throw AdminFailure.badArgument("The cache size must not be negative.")
        }
        // The credentials must not be encrypted with a key that has been replaced.
        _ = try currentBackupKeys()
        try usingMediaStore {
            try source.mediaStore?.add(
                access.isEmpty ? resolvingOwnLinks(request.target) : request.target,
                access: access,
                cacheBytes: request.cacheBytes.map { UInt64($0) }
            )
        }
        return try mediaStoreStatus()
    }

    func removeMediaStore(
        _ request: MediaStoreRemoveRequest
    ) throws -> MediaStoreStatus {
        try usingMediaStore {
            try request.force == true ? source.mediaStore?.abandon() : source.mediaStore?.remove()
        }
        return try mediaStoreStatus()
    }

    /// Repairs the store. A complete URI permits a download, so a remote caller receives none.
    func repairMediaStore(
        by caller: AdminCaller,
        _ progress: (JSONValue) -> Void
    ) throws -> MediaStoreRepairResponse {
        let result = try usingMediaStore {
            try source.repairMediaStore {
                progress([
                    "processed_files": .integer(Int64($0)), "damaged_files": .integer(Int64($1)),
                ])
            }
        }
        return .init(
            repairedFiles: Int64(result.repaired),
            lostFiles: Int64(result.lost),
            lostUris: result.lostIDs.map {
                "mxc://\(node.serverName)/\(caller.remoteUser == nil ? $0.text : $0.abbreviation)"
            }.sorted()
        )
    }

    private func usingMediaStore<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch {
            if error is AdminFailure || error is MatrixError || error is NodeError { throw error }
            throw AdminFailure(.mediaStore, "Cannot use the media store: \(error)")
        }
    }
}
