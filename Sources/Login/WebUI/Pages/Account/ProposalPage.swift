import Accounts
import Agents
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives

/// The page of My account on which a user approves or rejects a message that an agent proposed.
extension AccountCall {
    /// Shows a proposal, after a login if the browser has no session.
    func proposalPage(_ id: String, in language: PageLanguage) async throws -> HTTPResponse {
        guard id.utf8.count == 2 * ProposalRow.idCount, id.allSatisfy(\.isHexDigit) else {
            return language.unavailableProposalPage()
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
        if let proposal = try await Proposals(gateway).proposal(
            id,
            of: owner.authenticatedUser.userID
        ) {
            do {
                try await Proposals(gateway).decide(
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
        let userID = owner.authenticatedUser.userID
        guard let proposal = try await Proposals(gateway).proposal(id, of: userID) else {
            return language.unavailableProposalPage()
        }
        // A double click fails to decide again, although the user got the intended result.
        let problem = proposal.isSent ? nil : problem
        let reject: HTML =
            proposal.state == .pending
            ? "<button name=\"decision\" value=\"reject\" class=\"quiet\">\(language.t("Reject"))</button>"
            : ""
        let footer: HTML =
            if proposal.isSent || proposal.state == .rejected {
                "<p class=\"note\" role=\"status\">\(proposal.isSent ? language.t("The message was sent.") : language.t("You rejected the message."))</p>"
            } else {
                """
                <p>\(language.t("Read the whole text, including its links. The agent may have copied content from other rooms."))</p>
                <form method="post" action="account">
                <input type="hidden" name="do" value="\(AccountChange.decideProposal.rawValue)">
                <input type="hidden" name="proposal" value="\(id)">
                <input type="hidden" name="token" value="\(consoleFormToken)">
                <button name="decision" value="approve">\(language.t("Approve and send"))</button>
                \(reject)
                </form>
                """
            }
        let message = proposal.message
        let roomName: HTML? = proposal.roomName.map { "<strong>\(revealed($0))</strong><br>" }
        let thread: HTML =
            message.threadRoot == nil
            ? "" : "<p>\(language.t("The message is a reply in a thread."))</p>"
        // Browsers drop the first line break after <pre>, which keeps one that starts the text.
        return Page(
            title: language.t("Message from an AI agent"),
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(language.t("Message from an AI agent"))</h1>
                \(problem.map(language.alert) ?? "")
                <p>\(language.t("Signed in as \(userID.raw)"))</p>
                <p>\(language.t("The agent “\(revealed(proposal.grant.clientName))” proposes to send a message in your name to this room:"))</p>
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

extension PageLanguage {
    fileprivate func unavailableProposalPage() -> HTTPResponse {
        Page(
            title: t("Message from an AI agent"),
            status: 404,
            language: self,
            content:
                "<h1>\(t("Message from an AI agent"))</h1><p>\(t("This proposal has expired, was cancelled or belongs to another account. Ask the agent to propose the message again."))</p>"
        ).response
    }
}
