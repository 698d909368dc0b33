import AdminDefinitions
import AdminProtocol
import WebUI

extension ConsolePage {
    /// The keys that encrypt the database files of the node that serves the page.
    static let keys = ConsolePage(
        "security/keys",
        Text("Keys", "Schlüssel", "密钥"),
        isAllowed: { $0.can(\.keysStatus) }
    ) { c in
        let (status, cluster) = (try c.run(\.keysStatus), try c.quickClusterStatus())
        let node = cluster.reportedBy
        let pending = status.erasurePendingNodes.map { cluster.name(ofNode: String($0)) }
        let days = status.rotationDays
        let stats = c.stats([
            c.stat(c.t("This node", "Dieser Knoten", "当前节点"), node),
            c.stat(
                c.t("Next automatic rotation", "Nächster automatischer Wechsel", "下次自动轮换"),
                days > 0
                    ? String(c.time(status.nextRotationAt).prefix(10)) : c.t("Off", "Aus", "已关闭"),
                days > 0 ? c.t("Every \(days) days", "Alle \(days) Tage", "每 \(days) 天一次") : ""
            ),
            c.stat(
                c.t("Keys of erased data", "Schlüssel gelöschter Daten", "已清除数据的密钥"),
                pending.isEmpty
                    ? c.t("None left to destroy", "Keine mehr zu vernichten", "没有待销毁的密钥")
                    : c.t("Being destroyed", "Werden vernichtet", "正在销毁"),
                pending.isEmpty
                    ? c.t(
                        "No node can read erased data",
                        "Kein Knoten kann gelöschte Daten lesen",
                        "任何节点都无法读取已清除的数据"
                    )
                    : c.t("Waiting for: ", "Warten auf: ", "等待节点：")
                        + pending.joined(separator: ", "),
                tone: pending.isEmpty ? .good : .warning
            ),
        ])
        let page = c.page(of: status.dataEpochs.sorted { $0.epoch > $1.epoch })
        let rows = page.items.map { key -> [HTML] in
            let version = c.number(key.epoch)
            let name = c.t(
                "Key version \(version)",
                "Schlüsselversion \(version)",
                "密钥版本 \(version)"
            )
            return [
                "\(name)",
                key.current
                    ? c.badge(c.t("Current", "Aktuell", "当前"), .good)
                    : c.badge(c.t("Previous", "Früher", "旧版")),
                "\(c.time(key.createdAt))", "\(c.number(key.files))", "\(c.bytes(key.bytes))",
            ]
        }
        let headings = [
            c.t("Key", "Schlüssel", "密钥"), c.statusLabel, c.createdLabel,
            c.t("Files", "Dateien", "文件数"), c.t("Data encrypted", "Verschlüsselte Daten", "已加密数据量"),
        ]
        let card = c.card(
            c.t("Data keys of \(node)", "Datenschlüssel von \(node)", "\(node) 的数据密钥"),
            c.t(
                "Each node encrypts its database files with its own data key, and rotates it automatically. This page shows and rotates only the key of \(node). For another node, run “warbler keys status” or “warbler keys rotate” there.",
                "Jeder Knoten verschlüsselt seine Datenbankdateien mit einem eigenen Datenschlüssel und wechselt ihn automatisch. Diese Seite zeigt und wechselt nur den Schlüssel von \(node). Führen Sie für einen anderen Knoten dort „warbler keys status“ oder „warbler keys rotate“ aus.",
                "每个节点都使用自己的数据密钥加密数据库文件，并自动轮换。此页面仅显示和轮换 \(node) 的密钥。对于其他节点，请在该节点上运行“warbler keys status”或“warbler keys rotate”。"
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
        Text("Rotate key", "Schlüssel wechseln", "轮换密钥"),
        command: \.keysRotate,
        back: { $0.url("security/keys") }
    ) { c in
        let node = try c.nodeToRotate()
        return ActionForm(
            summary: c.t(
                "The node \(node) will encrypt its new database files with a new key, and rewrite its existing files over time. Other nodes are unaffected, and users notice nothing.",
                "Der Knoten \(node) verschlüsselt neue Datenbankdateien mit einem neuen Schlüssel und schreibt vorhandene Dateien nach und nach um. Andere Knoten sind nicht betroffen, und Benutzer merken nichts.",
                "节点 \(node) 将使用新密钥加密新的数据库文件，并逐步重写现有文件。其他节点不受影响，用户也不会察觉。"
            )
        )
    } perform: { c in
        let node = try c.nodeToRotate()
        let version = try c.run(\.keysRotate).epoch
        return .done(
            c.t(
                "The node \(node) now uses key version \(version).",
                "Der Knoten \(node) verwendet jetzt die Schlüsselversion \(version).",
                "节点 \(node) 现在使用密钥版本 \(version)。"
            )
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
                "This request reached \(node) instead of \(chosen). Run `warbler keys rotate` on \(chosen).",
                "Diese Anfrage hat \(node) statt \(chosen) erreicht. Führen Sie `warbler keys rotate` auf \(chosen) aus.",
                "此请求到达了 \(node) 而不是 \(chosen)。请在 \(chosen) 上运行 `warbler keys rotate`。"
            )
        )
    }
}

extension ClusterStatusResponse {
    /// Returns the name of the node with a decimal ID, or the ID if the node is unknown.
    func name(ofNode id: String) -> String { nodes.first { String($0.id) == id }?.name ?? id }
}
