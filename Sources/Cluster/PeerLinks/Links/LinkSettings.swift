package import Primitives

/// The limits and timeouts of peer connections.
package struct LinkSettings: Sendable {
    /// The types of the messages that services exchange. Messages of unknown kinds are dropped.
    package var serviceMessages: [any PeerPayload.Type] = []
    /// The send queue limit for one peer across all lanes. It must exceed the 64 MiB of appends in
    /// flight (`NodeBounds.inflightBytes`), or catching up would drop many messages.
    package var waitingBytesMax = 96 << 20
    package var connectMilliseconds: Int64 = 2_000
    /// The time allowed for the handshake after connecting.
    package var handshakeMilliseconds: Int64 = 5_000
    /// The delays before a link reconnects.
    let backoff = Backoff(from: 50, to: 1_000)
    /// The time after which unacknowledged data closes a connection. By default, TCP would retry
    /// for about 15 minutes, at growing intervals during a network partition.
    package var unacknowledgedMilliseconds = 4_000

    package init() {}

    /// Returns a lane's fixed share of the queue limit, which prevents one lane from starving
    /// another.
    package func waitingBytesMax(_ lane: PeerLane) -> Int {
        switch lane {
        case .liveness: waitingBytesMax / 16
        case .log: waitingBytesMax / 16 * 11
        case .requests: waitingBytesMax / 16 * 3
        case .blobs: waitingBytesMax / 16
        }
    }
}

/// A peer connection event, for logging and status reporting.
package enum LinkEvent: Sendable {
    /// An outbound connection was established.
    case connected(NodeID, PeerLane)
    /// An outbound connection failed or was lost, and will be retried.
    case failed(NodeID, PeerLane, LinkFailure)
    /// An inbound connection was rejected. `caller` is unverified unless the peer presented a known
    /// key.
    case refused(Refusal, caller: NodeID)
    /// A join request from this IP address was rejected.
    case joinRefused(host: String, reason: String)
    /// A message was dropped because it was malformed or named another node as its sender.
    case dropped(from: NodeID, reason: String)
}
