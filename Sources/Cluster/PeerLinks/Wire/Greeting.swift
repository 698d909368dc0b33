import Primitives

/// Where a node is reached.
package struct PeerAddress: Hashable, Sendable, CustomStringConvertible {
    package static let hostBytesMax = 255
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

package enum LinkProtocol {
    /// Nodes talk only to those of the same version. Raise it when a frame changes; messages have versions of
    /// their own.
    package static let version: UInt16 = 4
}

/// The first that a node says on a connection that it made. Its own key came with TLS.
package struct Hello: Equatable {
    /// A greeting, whatever of it.
    static let bytesMax = 512

    var version = LinkProtocol.version
    var cluster: ClusterID
    var from: NodeID
    /// Whom it means to talk to.
    var to: NodeID
    var lane: PeerLane
    /// Where its sender is reached: a node that moved tells the others by this.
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

    /// Throws `refused` for what is answered by a refusal.
    package init(_ frame: Frame, by version: UInt16) throws(LinkFailure) {
        guard frame.kind == .hello else { throw .malformed("expected a handshake request") }
        do {
            var reader = ByteReader(frame.body)
            // What follows may look different in another version.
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
            guard host.utf8.count <= PeerAddress.hostBytesMax else {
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

/// Why a node does not talk to another one. It says so, and closes the connection.
package enum Refusal: Hashable, Sendable, CustomStringConvertible {
    /// It speaks this version of the protocol. Upgrade the whole cluster together.
    case otherVersion(UInt16)
    case otherCluster
    /// It is not the node that was called: the address belongs to another one.
    case otherNode
    /// Nobody told it of such a node.
    case unknownNode
    /// It knows the node by another key.
    case wrongKey
    /// The caller was removed from the cluster.
    case removed

    package var description: String {
        switch self {
        case .otherVersion(let version):
            "the peer uses incompatible cluster protocol version \(version)"
        case .otherCluster: "the peer belongs to a different cluster"
        case .otherNode: "a different node is listening at this address"
        case .unknownNode: "the peer does not list this node as a member"
        case .wrongKey: "the peer expects a different public key for this node"
        case .removed: "this node was removed from the cluster"
        }
    }

    /// The same as whoever refuses sees it: what is wrong with the caller.
    package var complaint: String {
        switch self {
        case .otherVersion(let own):
            "the peer does not use cluster protocol version \(own), which this node requires"
        case .otherCluster: "the peer belongs to a different cluster"
        case .otherNode: "the peer expected a different node at this address"
        case .unknownNode: "the peer is not a known member of this cluster"
        case .wrongKey: "the peer's public key does not match the registered key"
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
        }
    }

    /// The same in every version. Says which one is spoken here.
    func frame(by version: UInt16) -> Frame {
        var writer = ByteWriter(reserving: 4)
        writer.u8(number)
        writer.u16(version)
        return Frame(kind: .refusal, body: writer.bytes)
    }

    /// Nil for what no version of this release says.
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
        default: return nil
        }
    }
}

/// Why a connection to another node did not come about, or ended.
package enum LinkFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// The other one said why.
    case refused(Refusal)
    /// Whoever answers at the node's address does not have its key.
    case impostor
    /// What the operating system or TLS says.
    case unreachable(String)
    /// The machine answers, and nobody listens there: the process has ended.
    case ended
    /// No greeting in time.
    case silent
    case malformed(String)
    /// The other one closed it.
    case closed

    package var description: String {
        switch self {
        case .refused(let refusal): refusal.description
        case .impostor: "the server at this address did not present the node's public key"
        case .unreachable(let reason): reason
        case .ended: "connection refused"
        case .silent: "the handshake timed out"
        case .malformed(let what): "protocol error: \(what)"
        case .closed: "the peer closed the connection"
        }
    }
}
