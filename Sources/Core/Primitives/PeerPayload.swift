/// One kind of message between the nodes of a cluster, with the rules for its delivery.
///
/// See "Add a peer message" in `Specs/Development/Extending.md`.
package protocol PeerPayload: Versioned {
    /// The permanent number that identifies the kind on the wire.
    static var kind: UInt8 { get }
    /// The feature level that introduced the kind. Below that level, the sender drops the message.
    static var introduced: FeatureLevel { get }
    /// The lowest feature level at which this message may be sent. It exceeds `introduced` only if
    /// the message contains a value of a later format.
    var requiredLevel: FeatureLevel { get }
    /// The connection that carries the message.
    var lane: PeerLane { get }
    /// Returns whether the message may come from the authenticated `node`. A message that names its
    /// sender must name that node. Otherwise the recipient closes the connection.
    func mayComeFrom(_ node: NodeID) -> Bool
    /// The initial capacity of the buffer for the encoded message.
    var reservedBytes: Int { get }
}

extension PeerPayload {
    package static var introduced: FeatureLevel { .lowest }

    package var requiredLevel: FeatureLevel { Self.introduced }

    package var reservedBytes: Int { 128 }

    /// Returns the kind, the version and the fields.
    @inlinable
    package func withKindAndVersion() -> [UInt8] {
        var writer = ByteWriter(reserving: reservedBytes)
        writer.u8(Self.kind)
        writer.u8(Self.version)
        encode(into: &writer)
        return writer.bytes
    }
}

/// A class of peer traffic with its own connection, so that bulk data does not delay urgent
/// messages.
package enum PeerLane: UInt8, Sendable, CaseIterable {
    /// Support, votes, heartbeats and ReadIndex. These messages are small and are useless if they
    /// arrive late.
    case liveness = 1
    /// Log entries and their acknowledgements, which must stay in order or followers would reject
    /// them.
    case log = 2
    /// Requests and responses between nodes, such as commands, key ring sync and log repair.
    case requests = 3
    /// Uploaded files and Raft snapshots, which are large and must not delay other traffic.
    case blobs = 4
}
