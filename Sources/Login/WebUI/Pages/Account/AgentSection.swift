import Agents
import GatewayCore
import Homeserver
import Localization
import MatrixModel
import Primitives

/// The section of My account that lists the user's AI agents.
extension AccountPages {
    var agentSection: HTML {
        guard !agentGrants.isEmpty else { return "" }
        let rows = agentGrants.map { grant -> HTML in
            let scopes = AgentScopes.known.filter { grant.scopes.contains($0.scope) }
                .map { language.label(of: $0.scope) }.joined(separator: " · ")
            let rooms = grant.rooms.compactMap { agentRoomLabels[$0] }.map { label -> HTML in
                "<br>\(label.html)"
            }
            let field: HTML = "<input type=\"hidden\" name=\"grant\" value=\"\(grant.id.raw)\">"
            return """
                <li><div><strong>\(grant.clientName)</strong><br>
                <span class="small">\(scopes)<br>\(language.t("Rooms")):\(HTML(joining: rooms))<br>
                \(language.t("Expires: \(language.formatted(grant.expiresAt))"))</span></div>
                \(form(.revokeAgent, language.t("Disconnect"), isQuiet: true, field))</li>
                """
        }
        return "<h2>\(language.t("AI agents"))</h2><ul>\(HTML(joining: rows))</ul>"
    }
}

extension PageLanguage {
    func label(of scope: AgentScopes) -> String {
        scope == .read
            ? t("Read and search messages")
            : scope == .propose
                ? t("Propose messages for my approval")
                : t("Send messages in my name without approval")
    }
}
