package import Homeserver
package import Primitives

/// The activity that the sender's gateway observed in the last second. Every node receives it, so
/// that anomaly detection counts an attack on several nodes as one.
package struct PeerActivity: PeerPayload {
    package static var kind: UInt8 { 33 }
    package var lane: PeerLane { .requests }
    /// Any node may report the activity of its clients.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package var activity: Activity

    package init(_ activity: Activity) { self.activity = activity }

    package func encode(into writer: inout ByteWriter) { activity.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        activity = try Activity(from: &reader)
    }
}
