package import Primitives

extension RowHashReport {
    /// Two spans for each partition: the recent entries and a disputed span.
    package static var spansMax: Int { 2 * Int(UInt16.max) }

    package var lane: PeerLane { .requests }
    package func mayComeFrom(_ node: NodeID) -> Bool { from == node }

    var isEmpty: Bool { spans.isEmpty && responses.isEmpty && discards.isEmpty && consents.isEmpty }
}
