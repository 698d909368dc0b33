import Accounts
import GatewayCore
import Homeserver
import MatrixModel
import Primitives

/// The section of My account that lists the user's AI agents.
extension AccountPages {
    var agentSection: HTML {
        guard !agentGrants.isEmpty else { return "" }
        let strings = AgentStrings.of(language)
        let rows = agentGrants.map { grant -> HTML in
            let scopes = AgentScopes.known.filter { grant.scopes.contains($0.scope) }
                .map { strings.label(of: $0.scope) }.joined(separator: " · ")
            let rooms = grant.rooms.compactMap { agentRoomLabels[$0] }.map { label -> HTML in
                "<br>\(label.html)"
            }
            let field: HTML = "<input type=\"hidden\" name=\"grant\" value=\"\(grant.id.raw)\">"
            return """
                <li><div><strong>\(grant.clientName)</strong><br>
                <span class="small">\(scopes)<br>\(strings.roomsHeading):\(HTML(joining: rooms))<br>
                \(strings.expires.filled(with: Self.formatted(grant.expiresAt)))</span></div>
                \(form(.revokeAgent, strings.disconnect, isQuiet: true, field))</li>
                """
        }
        return "<h2>\(strings.heading)</h2><ul>\(HTML(joining: rows))</ul>"
    }
}

/// The localised strings for the grants of AI agents. `%` is a placeholder.
struct AgentStrings: Sendable {
    let title: String
    let warning: String
    let scopes: String
    let read: String
    let propose: String
    let write: String
    let roomsHeading: String
    let roomsNote: String
    let noRooms: String
    let days: String
    let choose: String
    let daysWrong: String
    let tooMany: String
    let heading: String
    let expires: String
    let disconnect: String
    let disconnected: String

    func label(of scope: AgentScopes) -> String {
        scope == .read ? read : scope == .propose ? propose : write
    }

    static func of(_ language: PageLanguage) -> AgentStrings {
        switch language {
        case .english:
            AgentStrings(
                title: "Connect an AI agent",
                warning:
                    "Continue only if you have just started this connection yourself. The agent’s name is not verified. The agent’s operator receives everything that the agent reads.",
                scopes: "Permissions",
                read: "Read and search messages",
                propose: "Propose messages for my approval",
                write: "Send messages in my name without approval",
                roomsHeading: "Rooms",
                roomsNote: "Agents cannot use end-to-end encrypted rooms.",
                noRooms: "You are not a member of an unencrypted room that an agent can use.",
                days: "Days until access expires",
                choose: "Select at least one permission, and 1 to % rooms.",
                daysWrong: "Enter a number of days from 1 to %.",
                tooMany: "Too many agents are connected. Disconnect one in My account.",
                heading: "AI agents",
                expires: "Expires: %",
                disconnect: "Disconnect",
                disconnected: "The agent was disconnected."
            )
        case .german:
            AgentStrings(
                title: "KI-Agenten verbinden",
                warning:
                    "Fahren Sie nur fort, wenn Sie diese Verbindung gerade selbst gestartet haben. Der Name des Agenten ist nicht geprüft. Der Betreiber des Agenten erhält alles, was der Agent liest.",
                scopes: "Berechtigungen",
                read: "Nachrichten lesen und durchsuchen",
                propose: "Nachrichten zur Genehmigung vorschlagen",
                write: "Nachrichten ohne Genehmigung in meinem Namen senden",
                roomsHeading: "Räume",
                roomsNote: "Agenten können keine Ende-zu-Ende-verschlüsselten Räume nutzen.",
                noRooms: "Sie sind in keinem unverschlüsselten Raum, den ein Agent nutzen kann.",
                days: "Tage bis zum Ablauf des Zugriffs",
                choose: "Wählen Sie mindestens eine Berechtigung und 1 bis % Räume.",
                daysWrong: "Geben Sie eine Anzahl von 1 bis % Tagen ein.",
                tooMany: "Zu viele Agenten sind verbunden. Trennen Sie einen unter „Mein Konto“.",
                heading: "KI-Agenten",
                expires: "Läuft ab: %",
                disconnect: "Trennen",
                disconnected: "Der Agent wurde getrennt."
            )
        case .chinese:
            AgentStrings(
                title: "连接 AI 智能体",
                warning: "仅当此连接是您刚刚亲自发起时才继续。智能体的名称未经验证。智能体的运营方会获得智能体读取的所有内容。",
                scopes: "权限",
                read: "读取和搜索消息",
                propose: "提议消息并由我批准",
                write: "无需批准即以我的名义发送消息",
                roomsHeading: "房间",
                roomsNote: "智能体无法使用端到端加密的房间。",
                noRooms: "您尚未加入可供智能体使用的未加密房间。",
                days: "访问权限的有效天数",
                choose: "请至少选择一项权限，并选择 1 到 % 个房间。",
                daysWrong: "请输入 1 到 % 之间的天数。",
                tooMany: "已连接的智能体过多。请在“我的账户”中断开一个。",
                heading: "AI 智能体",
                expires: "到期时间：%",
                disconnect: "断开连接",
                disconnected: "已断开该智能体。"
            )
        }
    }
}
