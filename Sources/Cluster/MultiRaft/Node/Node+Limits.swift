package import Partitions

/// Limits that hold for the cluster: gateways tell each other what they let pass.
extension Node {
    package func tell(_ spent: SpentLimit) {
        let others = shared.others
        if !others.isEmpty { send(others.map { ($0, .spent(spent)) }) }
    }

    /// Hears what people used up at other nodes, on any thread.
    package func whenSpent(_ note: @escaping @Sendable (SpentLimit) -> Void) {
        shared.whenSpent(note)
    }
}
