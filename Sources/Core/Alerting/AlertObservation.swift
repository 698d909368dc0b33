package import Homeserver
package import Primitives

/// A problem that exists at the moment of an observation.
package struct AlertCondition: Hashable, Sendable {
    let isCritical: Bool
    let evidence: String

    /// Creates a condition.
    ///
    /// - Parameter evidence: A sentence without secrets or personal data, because it leaves the
    ///   cluster in notifications and is stored without encryption.
    package init(isCritical: Bool, _ evidence: String) {
        self.isCritical = isCritical
        self.evidence = shortened(evidence, bytesMax: AlertRecord.evidenceBytesMax)
    }
}

/// The conditions that a node observes at one moment. An alert whose state the node cannot
/// determine neither fires nor resolves.
package struct AlertObservation: Sendable {
    package private(set) var conditions: [AlertKey: AlertCondition] = [:]
    /// The kinds that were checked.
    private var kinds: Set<AlertKind>
    /// The alerts of those kinds that could not be checked.
    private var unknown: Set<AlertKey> = []

    /// Creates an observation that has found no problem of the given kinds so far.
    package init(of kinds: Set<AlertKind> = []) { self.kinds = kinds }

    /// Creates an observation of all kinds of one check, which has found no problem so far.
    package init(from source: AlertDefinition.Source) { kinds = source.kinds }

    /// Records a problem.
    ///
    /// - Parameter isCritical: The severity, or nil for that of the kind's definition.
    package mutating func add(
        _ kind: AlertKind,
        _ target: String = "",
        isCritical: Bool? = nil,
        _ evidence: String
    ) {
        let isCritical = isCritical ?? (kind.definition.severity == .critical)
        conditions[AlertKey(kind, named: target)] = AlertCondition(isCritical: isCritical, evidence)
    }

    /// Records that an alert could not be checked.
    package mutating func skip(_ kind: AlertKind, _ target: String = "") {
        unknown.insert(AlertKey(kind, named: target))
    }

    /// Adds an observation of other kinds.
    package mutating func add(_ other: AlertObservation) {
        conditions.merge(other.conditions) { $1 }
        kinds.formUnion(other.kinds)
        unknown.formUnion(other.unknown)
    }

    /// Makes the kinds of higher feature levels unknown. A node of the previous release would reject
    /// a whole ledger that contains one of them.
    package mutating func restrict(to level: FeatureLevel) {
        conditions = conditions.filter { $0.key.kind.requiredLevel <= level }
        kinds = kinds.filter { $0.requiredLevel <= level }
    }

    /// Returns whether the problem of an alert is known to be absent.
    package func isClear(_ key: AlertKey) -> Bool {
        conditions[key] == nil && kinds.contains(key.kind) && !unknown.contains(key)
    }
}

extension AlertKey {
    init(_ kind: AlertKind, named target: String) {
        self.init(kind, ByteString(shortened(target, bytesMax: Self.targetBytesMax)))
    }
}
