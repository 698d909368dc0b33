package import Primitives

/// A domain event: a change that the leader has decided, and that every replica applies identically
/// and cannot reject.
///
/// The enum is generated from the schemas, with a case for each `fact`.
extension Fact {
    /// The lowest feature level at which the fact may be proposed.
    package var requiredLevel: FeatureLevel {
        // The most frequent facts avoid the cost of the existential.
        switch self {
        case .eventAppended(let fact): fact.requiredLevel
        case .commandCompleted(let fact): fact.requiredLevel
        default: payload.requiredLevel
        }
    }

    /// What a point-in-time restore does with the fact.
    package var restoreRule: RestoreRule { payload.restoreRule }

    package func encode(into writer: inout ByteWriter) {
        // The most frequent facts avoid the cost of the existential.
        switch self {
        case .eventAppended(let fact): fact.encodeWithHeader(into: &writer)
        case .commandCompleted(let fact): fact.encodeWithHeader(into: &writer)
        default: payload.encodeWithHeader(into: &writer)
        }
    }
}
