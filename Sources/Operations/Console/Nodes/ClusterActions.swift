import AdminProtocol
import Localization
import WebUI

/// The actions on a node.
extension ConsoleAction {
    static let drainNode = ConsoleAction(
        "cluster/drain",
        Text("Drain node"),
        command: \.clusterDrain
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t(
                "Node \(node.name) hands its work over to the other nodes, so that you can stop it for maintenance. Users stay connected, and you can resume the node at any time."
            ),
            details: try c.warningAndFacts(of: node)
        )
    } perform: { c in
        let name = try c.required("name")
        let change = try c.run(\.clusterDrain, NameRequest(name: name))
        let text =
            change.drained == true
            ? c.t("Node \(name) is drained.")
            : c.t("Node \(name) is still draining.")
        return .done(text, details: c.advice(after: change))
    }

    static let undrainNode = ConsoleAction(
        "cluster/undrain",
        Text("Resume node"),
        command: \.clusterUndrain
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t("Node \(node.name) takes over its share of the work again."),
            details: c.facts(of: node)
        )
    } perform: { c in
        let name = try c.required("name")
        try c.run(\.clusterUndrain, NameRequest(name: name))
        return .done(
            c.t("Node \(name) is back in service.")
        )
    }

    static let removeNode = ConsoleAction(
        "cluster/remove",
        Text("Remove node"),
        command: \.clusterRemove,
        isDestructive: true
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t(
                "Node \(node.name) leaves the cluster permanently and destroys its encryption keys. This cannot be undone. To use the machine again, you must add it as a new node."
            ),
            details: try c.warningAndFacts(of: node),
            typedConfirmation: node.name
        )
    } perform: { c in
        let name = try c.required("name")
        let text = c.t("Node \(name) is removed.")
        return try c.run(\.clusterRemove, NodeRemoveRequest(name: name)).result { change in
            .done(text, details: c.advice(after: change))
        }
    }
}

extension ConsoleContext {
    fileprivate func selectedNode() throws -> NodeResponse {
        try run(\.clusterShow, NameRequest(name: try required("name")))
    }

    /// Returns the facts of a node, after a warning if the cluster needs that node.
    fileprivate func warningAndFacts(of node: NodeResponse) throws -> HTML {
        guard node.up else { return facts(of: node) }
        let status = try run(\.clusterStatus, ClusterStatusRequest(quick: true))
        return "\(toleranceWarning(status))\(facts(of: node))"
    }

    fileprivate func facts(of node: NodeResponse) -> HTML {
        let rows: [(String, String?)] = [
            (t("Node"), node.name), (t("Address"), node.address),
            (t("Region"), node.region),
            (
                t("Partitions led (including internal)"), number(node.leaderCount)
            ),
        ]
        return facts(
            rows.compactMap { label, value -> (String, HTML)? in
                guard let value else { return nil }
                return (label, "\(value)")
            }
        )
    }

    fileprivate func advice(after change: NodeChangeResponse) -> HTML {
        let texts = [change.warning, change.nextStep].compactMap { $0 }
        return HTML(joining: texts.map { text -> HTML in "<p>\(message(text))</p>" })
    }
}
