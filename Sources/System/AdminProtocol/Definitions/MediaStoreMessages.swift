/// The arguments of `media.store.add`. `access` is a secret rclone configuration.
package struct MediaStoreAddRequest: Codable, Sendable {
    package let target: String
    package let access: String?
    package let cacheBytes: Int64?

    package init(target: String, access: String?, cacheBytes: Int64?) {
        (self.target, self.access, self.cacheBytes) = (target, access, cacheBytes)
    }
}

/// The arguments of `media.store.remove`. `force` ends a removal that cannot finish.
package struct MediaStoreRemoveRequest: Codable, Sendable {
    package let force: Bool?
    package init(force: Bool) { self.force = force }
}

/// The state of the media store, as one node sees it.
package struct MediaStoreStatus: Codable, Sendable {
    /// The direction in which files move. A cluster without a store has the state `absent`.
    package enum State: String, AdminChoice { case absent, active, removing, deleting }

    /// The report of one node. Only the name is set for a node without a recent report.
    package struct Node: Codable, Sendable {
        package let name: String
        package var reachable: Bool?
        package var cachedBytes: Int64?
        package var filesToMoveBack: Int64?
        package var error: String?

        package init(name: String) { self.name = name }
    }

    package var state = State.absent
    package var target: String?
    /// False if a node reports an error or an object is damaged.
    package var healthy = true
    package var cacheLimitBytes: Int64 = 0
    /// The totals of the files in the store and of the others, or nil before the first count.
    package var storedFiles, storedBytes, pendingFiles, pendingBytes: Int64?
    package var waitsForBackup = false
    package var damagedFiles: Int64 = 0
    package var nextStep: String?
    package var nodes: [Node] = []

    package init() {}
}

/// The result of `media.store.repair`. Lost files have no intact copy on a node or in a backup.
package struct MediaStoreRepairResponse: Codable, Sendable {
    package let repairedFiles, lostFiles: Int64
    /// The URIs of up to 100 lost files, or nil if there are none.
    package let lostUris: [String]?

    package init(repairedFiles: Int64, lostFiles: Int64, lostUris: [String]) {
        (self.repairedFiles, self.lostFiles) = (repairedFiles, lostFiles)
        self.lostUris = lostUris.isEmpty ? nil : lostUris
    }
}
