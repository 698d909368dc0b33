package import Primitives

/// A node's state of the built-in alerts, which it sends to all peers every second.
package struct AlertGossip: PeerPayload {
    package static var kind: UInt8 { 31 }
    package var lane: PeerLane { .requests }
    /// Any node may raise an alert.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// An encoded `AlertReport`.
    package var report: [UInt8]

    package init(_ report: [UInt8]) { self.report = report }

    package func encode(into writer: inout ByteWriter) { writer.blob(report) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        report = Array(try reader.blob())
    }
}
