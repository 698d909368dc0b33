package import Primitives

/// A node's ability to serve clients, which it sends to all peers twice per second.
package struct ServingReport: PeerPayload {
    package static var kind: UInt8 { 47 }
    /// Forwarded client requests must not delay a report.
    package var lane: PeerLane { .liveness }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// Whether the node is ready apart from its problems: it has started, has a quorum and is not
    /// stopping.
    package var isAvailable: Bool
    /// Whether the node's last probe found its data recent enough to verify sessions.
    package var isCurrent: Bool
    /// The bits of the node's problems.
    private(set) var severity: UInt8

    package init(isAvailable: Bool, isCurrent: Bool, problems: [Degradation]) {
        (self.isAvailable, self.isCurrent) = (isAvailable, isCurrent)
        severity = problems.reduce(0) { $0 | $1.rawValue }
    }

    mutating func insert(_ problem: Degradation) { severity |= problem.rawValue }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(isAvailable)
        writer.bool(isCurrent)
        writer.u8(severity)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isAvailable = try reader.bool()
        isCurrent = try reader.bool()
        severity = try reader.u8()
    }
}
