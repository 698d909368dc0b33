extension MediaStoreRemoveRequest {
    package init(force: Bool) { self.force = force }
}

extension MediaStoreStatus {
    /// The direction in which files move. A cluster without a store has the state `absent`.
    package enum State: String, AdminChoice { case absent, active, removing, deleting }
}

extension MediaStoreRepairResponse {
    package init(repairedFiles: Int64, lostFiles: Int64, lostUris: [String]) {
        (self.repairedFiles, self.lostFiles) = (repairedFiles, lostFiles)
        self.lostUris = lostUris.isEmpty ? nil : lostUris
    }
}
