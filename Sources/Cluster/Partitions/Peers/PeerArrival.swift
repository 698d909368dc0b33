/// The position of a message among those that arrived in the same read from a peer.
package enum PeerArrival: Sendable {
    /// No other message arrived with it.
    case alone
    /// Another input of the scheduler follows at once, so the scheduler need not wake up yet. The
    /// entries of one frame then share one iteration and one `fsync`.
    case beforeInput
    /// Any other message of a batch.
    case batched

    /// Returns the position of a message that `next` follows.
    package static func before(_ next: PeerMessage) -> PeerArrival {
        switch next {
        case .raft, .request, .outcome: .beforeInput
        default: .batched
        }
    }
}
