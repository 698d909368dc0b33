package import Primitives

extension SnapshotTransferMessage {
    package var lane: PeerLane { .blobs }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    /// The number of the part that is the snapshot's description. Chunk `n` is part `n + 1`.
    package static let descriptionPart = 0

    package var reservedBytes: Int {
        if case .bytes(let bytes) = content { return bytes.count + 80 }
        return 80
    }
}
