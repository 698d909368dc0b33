package import Primitives

extension BlobMessage {
    package var lane: PeerLane { .blobs }
    /// The recipient verifies a file against its hash.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package var reservedBytes: Int {
        if case .chunk(_, _, let bytes) = content { return bytes.count + 80 }
        return 64
    }
}

extension BlobMessage.Content {
    /// The sender has yet to download the requested file from a backup.
    static let inBackup = BlobMessage.Content.chunk(offset: 0, total: 0, bytes: [])
    /// A request to download the file from the backup now, and to send its first chunk.
    static let backupRequest = BlobMessage.Content.chunkRequest(offset: 0, count: 0)
}
