package import Homeserver
package import Primitives

extension LocalAlerts {
    package var lane: PeerLane { .requests }
    /// The message is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    static let kindsMax = 64
    private static let probePrefix = "probe/"

    /// Creates the message from the evidence of each problem that exists.
    ///
    /// - Parameter failedProbes: The names of the resources that the node cannot use.
    package init(_ problems: [AlertKind: String], failedProbes: [String]? = nil) {
        for (kind, text) in problems {
            evidence[ByteString(kind.rawValue)] = shortened(
                text,
                bytesMax: AlertRecord.evidenceBytesMax
            )
        }
        // The empty name marks a release that has probes.
        for name in (failedProbes.map { [""] + $0 } ?? []).prefix(Self.kindsMax - evidence.count) {
            evidence[ByteString(Self.probePrefix + name)] = ""
        }
    }

    /// The evidence of one kind. For `nodeDegraded` and `nodeDown`, it is a clause with the cause.
    package subscript(kind: AlertKind) -> String? { evidence[ByteString(kind.rawValue)] }

    /// Whether the node's release probes its resources.
    package var hasProbes: Bool { hasFailedProbe("") }

    /// Returns whether the node cannot use a resource.
    package func hasFailedProbe(_ name: String) -> Bool {
        evidence[ByteString(Self.probePrefix + name)] != nil
    }

    func check() throws(DecodeError) {
        guard evidence.values.allSatisfy({ $0.utf8.count <= AlertRecord.evidenceBytesMax }) else {
            throw .invalid("a text of an alert is too long")
        }
    }
}

extension AlertObservation {
    /// Collects the problems that the nodes have found in themselves.
    ///
    /// - Parameter local: Every member, with its message or nil if there is no recent one.
    package init(local: [(node: String, alerts: LocalAlerts?)]) {
        self.init(from: .node)
        for kind in AlertDefinition.Source.node.kinds {
            let isPerNode = kind.definition.target == .node
            for (node, alerts) in local {
                let target = isPerNode ? node : ""
                if alerts == nil { skip(kind, target) }
                if let evidence = alerts?[kind] { add(kind, target, evidence) }
            }
        }
    }
}
