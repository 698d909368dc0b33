import Accounts
import GatewayCore
import HTTPService
import WebUI

/// A reason why the console cannot serve a request.
///
/// Visitors who are not signed in see these pages too, so the texts are constant: they name no
/// node and reveal nothing that `/readyz` does not.
enum Outage {
    case noQuorum, starting, unavailable, tooManyRequests, addressBlocked, staleForm, disabled

    private var status: Int {
        switch self {
        case .noQuorum, .starting, .unavailable: 503
        case .tooManyRequests: 429
        case .addressBlocked, .staleForm: 403
        case .disabled: 404
        }
    }

    func response(in language: PageLanguage, branding: Branding?) -> HTTPResponse {
        let (title, text) = (title[language], text[language])
        // The script shows the element `reason` in an open page, but only for a lasting condition.
        let id = self == .noQuorum || self == .addressBlocked ? "reason" : "message"
        return Page(
            title: title,
            status: status,
            language: language,
            branding: branding,
            layout: .custom(.console),
            script: status == 503 ? LiveScript.text : nil,
            allowsFetch: true,
            content: """
                <div class="standalone"><header>\(branding?.html ?? "")</header><main>
                <div class="dialog" id="\(id)"><div class="card outage">\(Icon.warning.html)<h1>\(title)</h1>
                <p class="summary">\(text)</p>\(self == .noQuorum ? steps(language) : "")</div></div>
                </main></div>
                """
        ).response
    }

    private var title: Text {
        switch self {
        case .noQuorum:
            Text("The cluster has no quorum", "Der Cluster hat kein Quorum", "集群未达到法定节点数")
        case .starting: Text("The node is starting", "Der Knoten startet", "节点正在启动")
        case .unavailable, .tooManyRequests:
            Text("The server is busy", "Der Server ist ausgelastet", "服务器繁忙")
        case .addressBlocked: Text("Access denied", "Zugriff verweigert", "拒绝访问")
        case .staleForm: Text("The form has expired", "Das Formular ist abgelaufen", "表单已过期")
        case .disabled:
            Text("The console is turned off", "Die Konsole ist ausgeschaltet", "控制台未启用")
        }
    }

    private var text: Text {
        switch self {
        case .noQuorum:
            Text(
                "This node cannot reach a majority of the nodes (a quorum), so it can neither store messages nor verify sign-ins. The console returns by itself when enough nodes are back.",
                "Dieser Knoten erreicht nicht die Mehrheit der Knoten (das Quorum). Er kann daher weder Nachrichten speichern noch Anmeldungen prüfen. Die Konsole kehrt von selbst zurück, sobald genügend Knoten laufen.",
                "此节点无法连接到多数节点（法定节点数），因此既无法存储消息，也无法验证登录。足够的节点恢复后，控制台会自动恢复。"
            )
        case .starting:
            Text(
                "The console opens by itself when the node is ready.",
                "Die Konsole öffnet sich von selbst, sobald der Knoten bereit ist.",
                "节点就绪后，控制台会自动打开。"
            )
        case .unavailable, .tooManyRequests:
            Text(
                "Try again in a few seconds.",
                "Versuchen Sie es in einigen Sekunden erneut.",
                "请稍后重试。"
            )
        case .addressBlocked:
            Text(
                "An IP rule does not allow administration from your network.",
                "Eine IP-Regel erlaubt die Verwaltung aus Ihrem Netzwerk nicht.",
                "IP 规则不允许从您的网络进行管理。"
            )
        case .staleForm:
            Text(
                "The form did not come from your current console session. Nothing was changed. Open the console again and repeat the action.",
                "Das Formular stammt nicht aus Ihrer aktuellen Sitzung. Es wurde nichts geändert. Öffnen Sie die Konsole erneut und wiederholen Sie die Aktion.",
                "该表单并非来自您当前的控制台会话，未做任何更改。请重新打开控制台并重试。"
            )
        case .disabled:
            Text(
                "The console needs the login page. Set server.public_base_url to an https:// address.",
                "Die Konsole benötigt die Anmeldeseite. Setzen Sie server.public_base_url auf eine https://-Adresse.",
                "控制台需要登录页面。请将 server.public_base_url 设置为 https:// 地址。"
            )
        }
    }

    /// Returns the commands that work on a node without a quorum.
    private func steps(_ language: PageLanguage) -> HTML {
        let steps: [(text: Text, command: String)] = [
            (
                Text(
                    "On any node that is running, find out which nodes are unreachable:",
                    "Stellen Sie auf einem laufenden Knoten fest, welche Knoten nicht erreichbar sind:",
                    "在任一运行中的节点上，查看哪些节点无法连接："
                ), "sudo warbler cluster status"
            ),
            (
                Text(
                    "Repair the network, or start the server on each node that is down:",
                    "Reparieren Sie das Netzwerk, oder starten Sie den Server auf jedem ausgefallenen Knoten:",
                    "修复网络，或在每个已停止的节点上启动服务器："
                ), "sudo systemctl start warbler"
            ),
            (
                Text(
                    "Only if most nodes are permanently lost and switched off, preview a recovery. This command changes nothing:",
                    "Nur wenn die meisten Knoten dauerhaft verloren und ausgeschaltet sind: Zeigen Sie eine Vorschau der Wiederherstellung an. Dieser Befehl ändert nichts:",
                    "仅当多数节点已永久丢失并已关机时，才预览恢复方案。此命令不会做任何更改："
                ), "sudo warbler cluster recover"
            ),
        ]
        let items = steps.map { step -> HTML in
            "<li><p>\(step.text[language])</p>\(HTML.command(step.command))</li>"
        }
        let heading = language.t("What to do", "Was zu tun ist", "处理方法")
        return "<h2>\(heading)</h2><ol>\(HTML(joining: items))</ol>"
    }
}
