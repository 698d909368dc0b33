package import Primitives

extension SharedSettings {
    package var lane: PeerLane { .requests }
    /// The settings are stored under the ID of the node that sent them.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// A decoding limit that exceeds the number of settings.
    static let valuesMax = 1_024
}
