import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// The page of My account on which a user approves or rejects a message that an agent proposed.
extension AccountCall {
    /// Shows a proposal, after a login if the browser has no session.
    func proposalPage(_ id: String, in language: PageLanguage) async throws -> HTTPResponse {
        guard id.utf8.count == 2 * ProposalRow.idCount, id.allSatisfy(\.isHexDigit) else {
            return ProposalStrings.of(language).unavailablePage(in: language)
        }
        guard let owner = try await accountOwner() else {
            return try await beginLogin(
                for: .account(.proposal(id: id)),
                in: language,
                forcingLogin: true
            )
        }
        return try await proposalPage(id, of: owner, in: language, problem: nil)
    }

    func decideProposal(
        _ fields: OAuthFields,
        by owner: AccountOwner,
        in language: PageLanguage
    ) async throws -> HTTPResponse {
        // The agent knows the proposal's ID, so the form must also carry a secret of the browser.
        guard isConsoleForm(token: fields["token"] ?? ""), let id = fields["proposal"],
            let decision = fields["decision"], decision == "approve" || decision == "reject"
        else { throw PageError.stale }
        var problem: MatrixError?
        if let proposal = try await accounts.proposal(id, of: owner.authenticatedUser.userID) {
            do {
                try await accounts.decide(
                    proposal,
                    isApproved: decision == "approve",
                    from: request.remoteAddress
                )
            } catch {
                problem = gateway.matrixError(of: error, request.template)
            }
        }
        return try await proposalPage(id, of: owner, in: language, problem: problem)
    }

    private func proposalPage(
        _ id: String,
        of owner: AccountOwner,
        in language: PageLanguage,
        problem: MatrixError?
    ) async throws -> HTTPResponse {
        let strings = ProposalStrings.of(language)
        let userID = owner.authenticatedUser.userID
        guard let proposal = try await accounts.proposal(id, of: userID) else {
            return strings.unavailablePage(in: language)
        }
        // A double click fails to decide again, although the user got the intended result.
        let problem = proposal.isSent ? nil : problem
        let reject: HTML =
            proposal.state == .pending
            ? "<button name=\"decision\" value=\"reject\" class=\"quiet\">\(strings.reject)</button>"
            : ""
        let footer: HTML =
            if proposal.isSent || proposal.state == .rejected {
                "<p class=\"note\" role=\"status\">\(proposal.isSent ? strings.sent : strings.rejected)</p>"
            } else {
                """
                <p>\(strings.warning)</p>
                <form method="post" action="account">
                <input type="hidden" name="do" value="\(AccountChange.decideProposal.rawValue)">
                <input type="hidden" name="proposal" value="\(id)">
                <input type="hidden" name="token" value="\(consoleFormToken)">
                <button name="decision" value="approve">\(strings.approve)</button>
                \(reject)
                </form>
                """
            }
        let message = proposal.message
        let roomName: HTML? = proposal.roomName.map { "<strong>\(revealed($0))</strong><br>" }
        let thread: HTML = message.threadRoot == nil ? "" : "<p>\(strings.inThread)</p>"
        // Browsers drop the first line break after <pre>, which keeps one that starts the text.
        return Page(
            title: strings.title,
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(strings.title)</h1>
                \(problem.map(LoginStrings.of(language).alert) ?? "")
                <p>\(LoginStrings.of(language).signedInAs.filled(with: userID.raw))</p>
                <p>\(strings.introduction.filled(with: revealed(proposal.grant.clientName)))</p>
                <p>\(roomName ?? "")<code>\(message.roomID.raw)</code></p>
                \(thread)
                <pre id="text">\n\(revealed(message.text))</pre>
                \(footer)
                """
        ).response.withRetryAfter(from: problem)
    }
}

/// Replaces characters that are invisible or reorder text with their code points, such as
/// `[U+202E]`. An agent could otherwise hide data in a text that looks harmless.
private func revealed(_ text: String) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
        let isHidden =
            switch scalar.properties.generalCategory {
            case .control: scalar != "\n"
            case .spaceSeparator: scalar != " "
            case .format, .lineSeparator, .paragraphSeparator, .privateUse, .unassigned: true
            default: scalar.properties.isDefaultIgnorableCodePoint
            }
        if isHidden {
            let digits = String(scalar.value, radix: 16, uppercase: true)
            result += "[U+\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits)]"
        } else {
            result.unicodeScalars.append(scalar)
        }
    }
    return result
}

/// The localised strings of the approval page. `%` is a placeholder.
private struct ProposalStrings: Sendable {
    let title: String
    let introduction: String
    let inThread: String
    let warning: String
    let approve: String
    let reject: String
    let sent: String
    let rejected: String
    let unavailable: String

    func unavailablePage(in language: PageLanguage) -> HTTPResponse {
        Page(
            title: title,
            status: 404,
            language: language,
            content: "<h1>\(title)</h1><p>\(unavailable)</p>"
        ).response
    }

    static func of(_ language: PageLanguage) -> ProposalStrings {
        switch language {
        case .english:
            ProposalStrings(
                title: "Message from an AI agent",
                introduction: "The agent “%” proposes to send a message in your name to this room:",
                inThread: "The message is a reply in a thread.",
                warning:
                    "Read the whole text, including its links. The agent may have copied content from other rooms.",
                approve: "Approve and send",
                reject: "Reject",
                sent: "The message was sent.",
                rejected: "You rejected the message.",
                unavailable:
                    "This proposal has expired, was cancelled or belongs to another account. Ask the agent to propose the message again."
            )
        case .german:
            ProposalStrings(
                title: "Nachricht eines KI-Agenten",
                introduction:
                    "Der Agent „%“ schlägt vor, in Ihrem Namen eine Nachricht an diesen Raum zu senden:",
                inThread: "Die Nachricht ist eine Antwort in einem Thread.",
                warning:
                    "Lesen Sie den ganzen Text einschließlich der Links. Der Agent kann Inhalte aus anderen Räumen übernommen haben.",
                approve: "Genehmigen und senden",
                reject: "Ablehnen",
                sent: "Die Nachricht wurde gesendet.",
                rejected: "Sie haben die Nachricht abgelehnt.",
                unavailable:
                    "Dieser Vorschlag ist abgelaufen, wurde verworfen oder gehört zu einem anderen Konto. Bitten Sie den Agenten, die Nachricht erneut vorzuschlagen."
            )
        case .chinese:
            ProposalStrings(
                title: "来自 AI 智能体的消息",
                introduction: "智能体“%”提议以您的名义向以下房间发送消息：",
                inThread: "该消息是消息列中的回复。",
                warning: "请阅读全文，包括其中的链接。智能体可能复制了其他房间的内容。",
                approve: "批准并发送",
                reject: "拒绝",
                sent: "消息已发送。",
                rejected: "您已拒绝该消息。",
                unavailable: "该提议已过期、已取消或属于其他账户。请让智能体重新提议该消息。"
            )
        }
    }
}
