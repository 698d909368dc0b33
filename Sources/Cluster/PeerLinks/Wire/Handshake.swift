import Primitives

/// The host and port of a node.
package struct PeerAddress: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// The constants of the peer connection protocol.
package enum LinkProtocol {
    /// The protocol version, which must be equal on both nodes. Increment it when a frame changes.
    /// Messages are versioned separately.
    package static let version: UInt16 = 9
}

/// The handshake request that a node sends first on an outbound connection. The TLS handshake
/// supplies its public key.
package struct Hello: Equatable {
    /// The maximum body size of any handshake frame.
    static let bytesMax = 512

    var version = LinkProtocol.version
    var cluster: ClusterID
    var from: NodeID
    /// The node that the sender expects to reach.
    var to: NodeID
    var lane: PeerLane
    /// The sender's advertised address, from which peers learn that it has moved.
    var address: PeerAddress?

    package var frame: Frame {
        var writer = ByteWriter(reserving: 64)
        writer.u16(version)
        writer.u64(cluster.high)
        writer.u64(cluster.low)
        writer.u32(from.raw)
        writer.u32(to.raw)
        writer.u8(lane.rawValue)
        writer.string(address?.host ?? "")
        writer.u16(address?.port ?? 0)
        return Frame(kind: .hello, body: writer.bytes)
    }

    /// Decodes a handshake request.
    ///
    /// - Throws: `.refused` if the peer should receive a refusal, or `.malformed`.
    package init(_ frame: Frame, by version: UInt16) throws(LinkFailure) {
        guard frame.kind == .hello else { throw .malformed("expected a handshake request") }
        do {
            var reader = ByteReader(frame.body)
            // The remaining fields may differ between versions.
            guard try reader.u16() == version else {
                throw LinkFailure.refused(.otherVersion(version))
            }
            self.version = version
            cluster = ClusterID(high: try reader.u64(), low: try reader.u64())
            from = NodeID(try reader.u32())
            to = NodeID(try reader.u32())
            guard let lane = PeerLane(rawValue: try reader.u8()) else {
                throw LinkFailure.malformed("unknown lane")
            }
            self.lane = lane
            let host = try reader.string()
            let port = try reader.u16()
            guard host.utf8.count <= HostAndPort.hostBytesMax else {
                throw LinkFailure.malformed("invalid host name length \(host.utf8.count)")
            }
            address = host.isEmpty || port == 0 ? nil : PeerAddress(host: host, port: port)
            try reader.expectEnd()
        } catch let failure as LinkFailure {
            throw failure
        } catch {
            throw .malformed("cannot decode the handshake request: \(error)")
        }
    }

    init(
        version: UInt16,
        cluster: ClusterID,
        from: NodeID,
        to: NodeID,
        lane: PeerLane,
        address: PeerAddress?
    ) {
        self.version = version
        self.cluster = cluster
        self.from = from
        self.to = to
        self.lane = lane
        self.address = address
    }
}

/// A reason for rejecting a peer connection, which is sent to the peer before the connection
/// closes.
package enum Refusal: Hashable, Sendable, CustomStringConvertible {
    /// The rejecting node uses this protocol version. All nodes must be upgraded together.
    case otherVersion(UInt16)
    case otherCluster
    /// The address belongs to a different node than the one that was dialled.
    case otherNode
    /// The rejecting node does not list the caller as a peer.
    case unknownNode
    /// The rejecting node has a different public key for the caller.
    case wrongKey
    /// The caller was removed from the cluster.
    case removed
    /// The caller's region was recovered as lost.
    case fenced

    package var description: String {
        switch self {
        case .otherVersion(let version):
            "the peer uses incompatible cluster protocol version \(version)"
        case .otherCluster: "the peer belongs to a different cluster"
        case .otherNode: "a different node is listening at this address"
        case .unknownNode: "the peer does not list this node as a member"
        case .wrongKey: "the peer expects a different public key for this node"
        case .fenced: "this node was fenced by the recovery of its region"
        case .removed: "this node was removed from the cluster"
        }
    }

    /// The description from the perspective of the rejecting node.
    package var inboundDescription: String {
        switch self {
        case .otherVersion(let own):
            "the peer does not use cluster protocol version \(own), which this node requires"
        case .otherCluster: "the peer belongs to a different cluster"
        case .otherNode: "the peer expected a different node at this address"
        case .unknownNode: "the peer is not a known member of this cluster"
        case .wrongKey: "the peer's public key does not match the registered key"
        case .fenced: "the peer was fenced by the recovery of its region"
        case .removed: "the peer was removed from the cluster"
        }
    }

    private var number: UInt8 {
        switch self {
        case .otherVersion: 1
        case .otherCluster: 2
        case .otherNode: 3
        case .unknownNode: 4
        case .wrongKey: 5
        case .removed: 6
        case .fenced: 7
        }
    }

    /// Encodes the refusal with this node's protocol version. The layout is the same in all
    /// versions.
    func frame(by version: UInt16) -> Frame {
        var writer = ByteWriter(reserving: 4)
        writer.u8(number)
        writer.u16(version)
        return Frame(kind: .refusal, body: writer.bytes)
    }

    /// Returns nil if the frame is not a known refusal.
    init?(_ frame: Frame) {
        var reader = ByteReader(frame.body)
        guard frame.kind == .refusal, let number = try? reader.u8(), let version = try? reader.u16()
        else { return nil }
        switch number {
        case 1: self = .otherVersion(version)
        case 2: self = .otherCluster
        case 3: self = .otherNode
        case 4: self = .unknownNode
        case 5: self = .wrongKey
        case 6: self = .removed
        case 7: self = .fenced
        default: return nil
        }
    }
}

/// A reason for which a peer connection failed or closed.
package enum LinkFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// The peer rejected the connection.
    case refused(Refusal)
    /// The server at the node's address does not hold the node's key.
    case keyMismatch
    /// An operating system or TLS error.
    case unreachable(String)
    /// The host is reachable but the port is closed, so the process is not running.
    case connectionRefused
    /// The handshake timed out.
    case timedOut
    case malformed(String)
    /// The peer closed the connection.
    case closed

    package var description: String {
        switch self {
        case .refused(let refusal): refusal.description
        case .keyMismatch: "the server at this address did not present the node's public key"
        case .unreachable(let reason): reason
        case .connectionRefused: "connection refused"
        case .timedOut: "the handshake timed out"
        case .malformed(let what): "protocol error: \(what)"
        case .closed: "the peer closed the connection"
        }
    }
}
