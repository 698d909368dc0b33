import NIOCore
import Primitives

/// The limits on inbound connections that have not authenticated yet.
///
/// Any host that reaches the cluster port can connect. Each source therefore has its own share of
/// the limits, so that a flood displaces only the connections of its own source.
struct HandshakeLimiter: Sendable {
    /// The origin of a connection: an IPv4 address or an IPv6 /64 network, which one host can use
    /// entirely.
    struct Source: Hashable, Sendable {
        private let address: IPAddress?

        init(host: String?) {
            address = host.flatMap { IPAddress(host: $0) }.map {
                $0.isIPv4 ? $0 : IPAddress(high: $0.high, low: 0)
            }
        }
    }

    private struct Pending: Sendable {
        let number: UInt64
        let source: Source
        let close: @Sendable () -> Void
    }

    private static let pendingMax = 64
    /// The number of pending handshakes up to which the address of a peer takes precedence.
    private static let pendingPerPeerMax = 8
    /// The limit on new connections from one source, which bounds the CPU time that the source can
    /// consume with TLS handshakes.
    private static let connectionsPerSecondMax = 100
    /// The limit on concurrent join requests, each of which the cluster has to record.
    private static let candidatesMax = 16
    private static let candidatesPerSourceMax = 8

    /// The sources of the cluster's nodes, as far as their addresses are not host names.
    var peers: Set<Source> = []
    /// The connections that have not completed the handshake, oldest first.
    private var pending: [Pending] = []
    private var candidates: [UInt64: Source] = [:]
    private var connections: [Source: Int] = [:]
    private var secondEnds = NIODeadline.distantPast

    /// Registers a new connection, and returns the callback of the connection that must be closed
    /// to stay within the limits, if any. That can be the new connection.
    mutating func add(
        _ number: UInt64,
        from source: Source,
        now: NIODeadline,
        close: @escaping @Sendable () -> Void
    ) -> (@Sendable () -> Void)? {
        if now >= secondEnds { (connections, secondEnds) = ([:], now + .seconds(1)) }
        connections[source, default: 0] += 1
        guard peers.contains(source) || connections[source] ?? 0 <= Self.connectionsPerSecondMax
        else { return close }
        pending.append(Pending(number: number, source: source, close: close))
        guard pending.count > Self.pendingMax else { return nil }
        var counts: [Source: Int] = [:]
        for connection in pending { counts[connection.source, default: 0] += 1 }
        for peer in peers where counts[peer] ?? 0 <= Self.pendingPerPeerMax { counts[peer] = 0 }
        let most = counts.values.max()
        let oldest = pending.firstIndex { counts[$0.source] == most } ?? 0
        return pending.remove(at: oldest).close
    }

    /// Converts a pending handshake to a join request. Returns false if too many are in progress.
    mutating func becomeCandidate(_ number: UInt64) -> Bool {
        guard let position = pending.firstIndex(where: { $0.number == number }),
            candidates.count < Self.candidatesMax
        else { return false }
        let source = pending[position].source
        guard candidates.values.count(where: { $0 == source }) < Self.candidatesPerSourceMax else {
            return false
        }
        candidates[number] = pending.remove(at: position).source
        return true
    }

    /// Removes a pending handshake or a join request.
    mutating func remove(_ number: UInt64) {
        pending.removeAll { $0.number == number }
        candidates[number] = nil
    }
}
