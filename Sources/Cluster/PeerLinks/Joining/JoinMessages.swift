package import Encryption
package import Primitives

/// A request to join a cluster. The TLS handshake supplies the new node's public key.
package struct JoinRequest: Hashable, Sendable {
    package static let secretCount = 32
    /// The secret of the join token, or a proof of the join secret.
    package var secret: [UInt8]
    /// The advertised address of the new node. An empty host means the source address of the
    /// connection.
    package var address: PeerAddress
    /// The feature levels at which the new node can run. Probes and seed queries need not set them.
    package var levels: ClosedRange<FeatureLevel>

    package init(
        secret: [UInt8],
        address: PeerAddress,
        levels: ClosedRange<FeatureLevel> = Release.current.levels
    ) {
        self.levels = levels
        self.secret = secret
        self.address = address
    }

    package func frame(by version: UInt16) -> Frame {
        var writer = ByteWriter(reserving: 80)
        writer.u16(version)
        writer.blob(secret)
        writer.string(address.host)
        writer.u16(address.port)
        writer.featureLevels(levels)
        return Frame(kind: .join, body: writer.bytes)
    }

    package init(_ frame: Frame, by version: UInt16) throws(LinkFailure) {
        do {
            var reader = ByteReader(frame.body)
            guard try reader.u16() == version else {
                throw LinkFailure.refused(.otherVersion(version))
            }
            secret = Array(try reader.blob())
            address = PeerAddress(host: try reader.string(), port: try reader.u16())
            levels = try reader.featureLevels()
            try reader.expectEnd()
        } catch let failure as LinkFailure {
            throw failure
        } catch {
            throw .malformed("cannot decode the join request: \(error)")
        }
        guard secret.count == Self.secretCount else {
            throw .malformed("the join request has no token")
        }
        guard address.host.isEmpty || HostAndPort.isHost(address.host), address.port > 0 else {
            throw .malformed("the join request has no valid address")
        }
    }
}

/// The cluster configuration and keys that a new node needs. Because it contains keys, it is sent
/// only over TLS to the holder of a join token, and is never logged.
package struct JoinAcceptance: Hashable, Sendable {
    package var node: NodeID
    package var serverName: String
    package var partitions: UInt16
    /// The cluster's timeline. Logs of different timelines may have different entries at the same
    /// index.
    package var history: UInt64
    /// All nodes, including the new one.
    /// The cluster's feature level, which the new node records in its data directory.
    package var level: FeatureLevel
    package var peers: [NamedPeer]
    package var keyRing: KeyRingHandover

    package init(
        node: NodeID,
        serverName: String,
        partitions: UInt16,
        history: UInt64,
        level: FeatureLevel,
        peers: [NamedPeer],
        keyRing: KeyRingHandover
    ) {
        self.node = node
        self.serverName = serverName
        self.partitions = partitions
        self.history = history
        self.level = level
        self.peers = peers
        self.keyRing = keyRing
    }

    private static var nodesMax: Int { 10_000 }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.u32(node.raw)
        writer.string(serverName)
        writer.u16(partitions)
        writer.u64(history)
        writer.u8(level.raw)
        writer.varint(peers.count)
        for peer in peers {
            writer.u32(peer.peer.node.raw)
            writer.string(peer.name)
            writer.raw(peer.peer.key.bytes)
            writer.string(peer.peer.address?.host ?? "")
            writer.u16(peer.peer.address?.port ?? 0)
            writer.u8(peer.peer.membership.rawValue)
        }
        var secret = keyRing.encoded
        writer.blob(secret)
        Cipher.wipe(&secret)
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        node = NodeID(try reader.u32())
        serverName = try reader.string()
        partitions = try reader.u16()
        history = try reader.u64()
        level = FeatureLevel(try reader.u8())
        peers = []
        for _ in 0..<(try reader.count(limit: Self.nodesMax)) {
            let node = NodeID(try reader.u32())
            let name = try reader.string()
            guard let key = PeerKey(Array(try reader.raw(PeerKey.count))) else {
                throw .invalid("a node in the list has no public key")
            }
            let address = PeerAddress(host: try reader.string(), port: try reader.u16())
            let membership = Peer.MembershipState(rawValue: try reader.u8()) ?? .removed
            let peer = Peer(node, key, at: address.host.isEmpty ? nil : address, membership)
            peers.append(NamedPeer(name: name, peer: peer))
        }
        var secret = Array(try reader.blob())
        defer { Cipher.wipe(&secret) }
        keyRing = try KeyRingHandover(secret)
    }
}

/// A peer and its display name.
package struct NamedPeer: Hashable, Sendable {
    package var name: String
    package var peer: Peer

    package init(name: String, peer: Peer) {
        self.name = name
        self.peer = peer
    }
}

/// The response to a `JoinRequest`.
package enum JoinReply: Hashable, Sendable {
    case admitted(JoinAcceptance)
    /// A permanent rejection, with a message for the administrator.
    case rejected(String)
    /// A temporary rejection. The request should be retried shortly.
    case retryLater(String)
    /// The answer to a seed query. The MAC states whether the node is empty or a member.
    case seedState(proof: [UInt8])

    static var bytesMax: Int { 8 << 20 }

    package var frame: Frame {
        var writer = ByteWriter(reserving: 1 << 10)
        switch self {
        case .admitted(let acceptance):
            writer.u8(1)
            acceptance.encode(into: &writer)
        case .rejected(let reason):
            writer.u8(0)
            writer.string(reason)
        case .retryLater(let reason):
            writer.u8(2)
            writer.string(reason)
        case .seedState(let proof):
            writer.u8(3)
            writer.blob(proof)
        }
        return Frame(kind: .joined, body: writer.bytes)
    }

    package init(_ frame: Frame) throws(LinkFailure) {
        if let refusal = Refusal(frame) { throw .refused(refusal) }
        guard frame.kind == .joined else { throw .malformed("expected a join response") }
        do {
            var reader = ByteReader(frame.body)
            switch try reader.u8() {
            case 0: self = .rejected(try reader.string())
            case 1: self = .admitted(try JoinAcceptance(from: &reader))
            case 2: self = .retryLater(try reader.string())
            case 3: self = .seedState(proof: Array(try reader.blob()))
            case let other: throw DecodeError.unknownKind(UInt64(other))
            }
            try reader.expectEnd()
        } catch { throw .malformed("cannot decode the join response: \(error)") }
    }
}
