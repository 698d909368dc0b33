import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The keys that encrypt the database files of the node that serves the page.
    static let keys = ConsolePage(
        "security/keys",
        Text("Keys"),
        guide: "Incidents#rotate-keys",
        isAllowed: { $0.can(\.keysStatus) }
    ) { c in
        let (status, cluster) = (try c.run(\.keysStatus), try c.quickClusterStatus())
        let node = cluster.reportedBy
        let pending = status.erasurePendingNodes.map { cluster.name(ofNode: String($0)) }
        let days = status.rotationDays
        let stats = c.stats([
            c.stat(c.t("This node"), node),
            c.stat(
                c.t("Next automatic rotation"),
                days > 0
                    ? c.time(status.nextRotationAt) : c.t("Off"),
                days > 0 ? c.t("Every \(days) days") : ""
            ),
            c.stat(
                c.t("Keys of erased data"),
                pending.isEmpty
                    ? c.t("None left to destroy")
                    : c.t("Being destroyed"),
                pending.isEmpty
                    ? c.t("No node can read erased data")
                    : c.t("Waiting for: ")
                        + pending.joined(separator: ", "),
                tone: pending.isEmpty ? .good : .warning
            ),
        ])
        let page = c.page(of: status.dataEpochs.sorted { $0.epoch > $1.epoch })
        let rows = page.items.map { key -> [HTML] in
            let version = c.number(key.epoch)
            let name = c.t("Key version \(version)")
            return [
                "\(name)",
                key.current
                    ? c.badge(c.t("Current"), .good)
                    : c.badge(c.t("Previous", context: "key version")),
                "\(c.time(key.createdAt))", "\(c.number(key.files))", "\(c.bytes(key.bytes))",
            ]
        }
        let headings = [
            c.t("Key"), c.statusLabel, c.createdLabel,
            c.t("Files", context: "number of files"), c.t("Data encrypted"),
        ]
        let card = c.card(
            c.t("Data keys of \(node)"),
            c.t(
                "Each node encrypts its database files with its own data key, and rotates it automatically. This page shows and rotates only the key of \(node). For another node, run “warbler keys status” or “warbler keys rotate” there."
            ),
            actions: [c.button(.rotateKey, ["node": node])],
            "\(c.table(headings, rows))\(page.pager)"
        )
        return "\(c.securityHeader)\(stats)\(card)"
    }
}

extension ConsoleAction {
    static let rotateKey = ConsoleAction(
        "security/rotate-key",
        Text("Rotate key"),
        command: \.keysRotate,
        back: { $0.url("security/keys") }
    ) { c in
        let node = try c.nodeToRotate()
        return ActionForm(
            summary: c.t(
                "The node \(node) will encrypt its new database files with a new key, and rewrite its existing files over time. Other nodes are unaffected, and users notice nothing."
            )
        )
    } perform: { c in
        let node = try c.nodeToRotate()
        let version = try c.run(\.keysRotate).epoch
        return .done(
            c.t("The node \(node) now uses key version \(version).")
        )
    }
}

extension ConsoleContext {
    func quickClusterStatus() throws -> ClusterStatusResponse {
        try run(\.clusterStatus, ClusterStatusRequest(quick: true))
    }

    /// Returns the name of this node.
    ///
    /// - Throws: `AdminFailure` if the user chose another node, which a load balancer can cause.
    fileprivate func nodeToRotate() throws -> String {
        let node = try quickClusterStatus().reportedBy
        guard let chosen = self["node"], chosen != node else { return node }
        throw AdminFailure.badArgument(
            t(
                "This request reached \(node) instead of \(chosen). Run `warbler keys rotate` on \(chosen)."
            )
        )
    }
}

extension ClusterStatusResponse {
    /// Returns the name of the node with a decimal ID, or the ID if the node is unknown.
    func name(ofNode id: String) -> String { nodes.first { String($0.id) == id }?.name ?? id }
}
