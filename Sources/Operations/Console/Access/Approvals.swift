import AdminProtocol
import Homeserver
import Localization
import WebUI

extension ConsolePage {
    /// The requests that wait for a second administrator, or for their requester to repeat them.
    static let approvals = ConsolePage(
        "security/approvals",
        Text("Approvals"),
        guide: "Roles#two-person-approval",
        isAllowed: { $0.can(\.approvalList) }
    ) { c in
        let page = c.page(of: try c.run(\.approvalList).approvals)
        let rooms = c.roomNames(page.items.filter(\.isAboutRoom).map(\.target))
        let items = page.items.map { request -> HTML in
            let approve = c.button(
                .approveRequest,
                ["id": request.id, "target": request.target],
                label: c.t("Approve")
            )
            let cancel = c.button(
                .cancelRequest,
                ["id": request.id],
                label: c.t("Reject")
            )
            let target = request.isAboutRoom ? rooms(request.target) : c.breakable(request.target)
            let requester = c.titled(c.breakable(request.requestedBy), c.time(request.requestedAt))
            let facts = c.facts([
                (c.targetLabel, target), (c.requesterLabel, requester),
                (c.statusLabel, c.state(of: request)),
            ])
            let buttons = c.buttons([
                request.isApproved ? "" : approve,
                request.isApproved && request.isErasure ? "" : cancel,
            ])
            return
                "<li><div><div class=\"title\">\(c.purpose(of: request))</div>\(facts)</div>\(buttons)</li>"
        }
        let none = c.empty(
            c.t("Nothing waits for approval"),
            icon: .good
        )
        let list = items.isEmpty ? none : c.items(items)
        let card = c.card(
            c.t("Pending approvals"),
            c.t(
                "Sensitive actions, such as erasing data, run only after a second administrator approves them."
            ),
            "\(list)\(page.pager)"
        )
        return "\(c.securityHeader)\(card)"
    }
}

extension ConsoleAction {
    static let approveRequest = ConsoleAction(
        "security/approve",
        Text("Approve request"),
        command: \.approvalApprove,
        isDestructive: true,
        back: { $0.url("security/approvals") }
    ) { c in
        let request = try c.run(\.approvalShow, IDRequest(id: c.required("id")))
        let (target, requester) = (request.target, request.requestedBy)
        return ActionForm(
            summary: request.isErasure
                ? c.erasureSummary(of: request)
                : c.t(
                    "The action on \(target) will be allowed once. \(requester) must then repeat it."
                ),
            details: c.details(of: request),
            typedConfirmation: request.isErasure ? target : nil
        )
    } perform: { c in
        let request = try ApproveRequest(id: c.required("id"), target: c.required("target"))
        let result = try c.run(\.approvalApprove, request)
        let outcome =
            if result.erasure == nil {
                c.t("Approved. The requester must now repeat the action.")
            } else if result.erased == nil {
                c.t("Approved. A legal hold defers the erasure.")
            } else if result.pendingNodes?.isEmpty == false {
                c.t(
                    "The data has been erased. Some nodes have not yet destroyed their copy of the key; see Keys."
                )
            } else {
                c.t("The data has been erased.")
            }
        guard result.keptFiles ?? result.quarantinedFiles != nil else { return .done(outcome) }
        let kept = c.t(
            "Some files were not deleted because they may be used elsewhere or are held. The audit log lists them under media.keep."
        )
        return .done("\(outcome) \(kept)")
    }

    static let cancelRequest = ConsoleAction(
        "security/reject",
        Text("Reject request"),
        command: \.approvalCancel,
        back: { $0.url("security/approvals") }
    ) { c in
        let request = try c.run(\.approvalShow, IDRequest(id: c.required("id")))
        return ActionForm(
            summary: c.t(
                "The request about \(request.target) will be cancelled, and its action will not run."
            ),
            details: c.details(of: request)
        )
    } perform: { c in
        try c.run(\.approvalCancel, IDRequest(id: c.required("id")))
        return .done(
            c.t("The request has been rejected.")
        )
    }
}

extension ApprovalResponse {
    fileprivate var isAboutRoom: Bool { target.hasPrefix("!") }
    fileprivate var isApproved: Bool { state == .approved }
    fileprivate var isErasure: Bool { action == "erasure" || action == "self-service erasure" }
}

extension ConsoleContext {
    fileprivate var requestLabel: String { t("Request") }
    fileprivate var targetLabel: String { t("Affects") }
    fileprivate var requesterLabel: String { t("Requested by") }

    /// Returns the readable name of the action that a request asks for.
    func purpose(of request: ApprovalResponse) -> HTML {
        guard request.isErasure else {
            // The action is the command's name, followed by its arguments.
            let name = request.action.prefix { $0 != " " }
            let arguments = String(request.action.dropFirst(name.count + 1))
            let role = Role.allCases.first { arguments == "role=\"\($0.name)\"" }.map(
                self.name(of:)
            )
            let note = role.map { t("New role: \($0)") }
            return titled("\(label(ofAction: String(name)))", note ?? arguments)
        }
        let origin = t("Requested by the user")
        let name =
            request.isAboutRoom
            ? t("Erase the room’s messages and files")
            : t("Deactivate account and erase its messages and files")
        return titled("\(name)", request.action == "erasure" ? "" : origin)
    }

    /// Returns the consequences of approving the erasure of a room or an account.
    fileprivate func erasureSummary(of request: ApprovalResponse) -> String {
        let target = request.target
        guard request.isAboutRoom else {
            return t(
                "The account \(target) will be deactivated, and its messages and files will be erased permanently. This cannot be undone."
            )
        }
        return t(
            "The messages and files of \(target) will be erased permanently. This cannot be undone."
        )
    }

    fileprivate func state(of request: ApprovalResponse) -> HTML {
        let state =
            request.isApproved
            ? badge(t("Approved"), .good)
            : badge(t("Waiting"), .warning)
        let end = request.expiresAt.map { time($0) }
        return titled(state, end.map { t("Expires \($0)") } ?? "")
    }

    fileprivate func details(of request: ApprovalResponse) -> HTML {
        let id = request.target
        let target: HTML = request.isAboutRoom ? roomNames([id])(id) : "\(id)"
        return facts([
            (targetLabel, target), (requestLabel, purpose(of: request)),
            (requesterLabel, titled("\(request.requestedBy)", time(request.requestedAt))),
            (t("Can approve"), list(request.approvers ?? [])),
        ])
    }
}
