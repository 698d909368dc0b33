import AdminDefinitions
import AdminProtocol
import WebUI

/// The actions on a node.
extension ConsoleAction {
    static let drainNode = ConsoleAction(
        "cluster/drain",
        Text("Drain node", "Knoten entlasten", "排空节点"),
        command: \.clusterDrain
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t(
                "Node \(node.name) hands its work over to the other nodes, so that you can stop it for maintenance. Users stay connected, and you can resume the node at any time.",
                "Knoten \(node.name) übergibt seine Arbeit an die anderen Knoten, damit Sie ihn zur Wartung anhalten können. Die Benutzer bleiben verbunden, und Sie können den Knoten jederzeit wieder einsetzen.",
                "节点 \(node.name) 会将工作移交给其他节点，以便停机维护。用户连接不受影响，您可以随时恢复该节点。"
            ),
            details: try c.warningAndFacts(of: node)
        )
    } perform: { c in
        let name = try c.required("name")
        let change = try c.run(\.clusterDrain, NameRequest(name: name))
        let text =
            change.drained == true
            ? c.t("Node \(name) is drained.", "Knoten \(name) ist entlastet.", "节点 \(name) 已排空。")
            : c.t(
                "Node \(name) is still draining.",
                "Knoten \(name) wird noch entlastet.",
                "节点 \(name) 仍在排空。"
            )
        return .done(text, details: c.advice(after: change))
    }

    static let undrainNode = ConsoleAction(
        "cluster/undrain",
        Text("Resume node", "Knoten wieder einsetzen", "恢复节点"),
        command: \.clusterUndrain
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t(
                "Node \(node.name) takes over its share of the work again.",
                "Knoten \(node.name) übernimmt wieder seinen Teil der Arbeit.",
                "节点 \(node.name) 将重新承担其工作。"
            ),
            details: c.facts(of: node)
        )
    } perform: { c in
        let name = try c.required("name")
        try c.run(\.clusterUndrain, NameRequest(name: name))
        return .done(
            c.t(
                "Node \(name) is back in service.",
                "Knoten \(name) ist wieder im Einsatz.",
                "节点 \(name) 已恢复服务。"
            )
        )
    }

    static let removeNode = ConsoleAction(
        "cluster/remove",
        Text("Remove node", "Knoten entfernen", "移除节点"),
        command: \.clusterRemove,
        isDestructive: true
    ) { c in
        let node = try c.selectedNode()
        return ActionForm(
            summary: c.t(
                "Node \(node.name) leaves the cluster permanently and destroys its encryption keys. This cannot be undone. To use the machine again, you must add it as a new node.",
                "Knoten \(node.name) verlässt den Cluster dauerhaft und vernichtet seine Schlüssel. Dies lässt sich nicht rückgängig machen. Um den Rechner wieder zu verwenden, müssen Sie ihn als neuen Knoten hinzufügen.",
                "节点 \(node.name) 将永久退出集群并销毁其加密密钥。此操作无法撤销。如需再次使用该机器，必须将其作为新节点添加。"
            ),
            details: try c.warningAndFacts(of: node),
            typedConfirmation: node.name
        )
    } perform: { c in
        let name = try c.required("name")
        let text = c.t(
            "Node \(name) is removed.",
            "Knoten \(name) ist entfernt.",
            "节点 \(name) 已移除。"
        )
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
            (t("Node", "Knoten", "节点"), node.name), (t("Address", "Adresse", "地址"), node.address),
            (t("Region", "Region", "区域"), node.region),
            (
                t(
                    "Partitions led (including internal)",
                    "Geführte Partitionen (inkl. interner)",
                    "主导分区数（含内部分区）"
                ), number(node.leaderCount)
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
