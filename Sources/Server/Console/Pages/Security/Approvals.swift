import AdminDefinitions
import Homeserver
import WebUI

extension ConsolePage {
    /// The requests that wait for a second administrator, or for their requester to repeat them.
    static let approvals = ConsolePage(
        "security/approvals",
        Text("Approvals", "Genehmigungen", "审批"),
        isAllowed: { $0.can(\.approvalList) }
    ) { c in
        let page = c.page(of: try c.run(\.approvalList).approvals)
        let rooms = c.roomNames(page.items.filter(\.isAboutRoom).map(\.target))
        let items = page.items.map { request -> HTML in
            let approve = c.button(
                .approveRequest,
                ["id": request.id, "target": request.target],
                label: c.t("Approve", "Genehmigen", "批准")
            )
            let cancel = c.button(
                .cancelRequest,
                ["id": request.id],
                label: c.t("Reject", "Ablehnen", "拒绝")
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
            c.t("Nothing waits for approval", "Keine offenen Genehmigungen", "没有待审批的请求"),
            icon: .good
        )
        let list = items.isEmpty ? none : c.items(items)
        let card = c.card(
            c.t("Pending approvals", "Offene Genehmigungen", "待审批的请求"),
            c.t(
                "Sensitive actions, such as erasing data, run only after a second administrator approves them.",
                "Heikle Aktionen wie das Löschen von Daten laufen erst, wenn ein zweiter Administrator sie genehmigt.",
                "清除数据等敏感操作须经另一位管理员批准后才会执行。"
            ),
            "\(list)\(page.pager)"
        )
        return "\(c.securityHeader)\(card)"
    }
}

extension ConsoleAction {
    static let approveRequest = ConsoleAction(
        "security/approve",
        Text("Approve request", "Antrag genehmigen", "批准请求"),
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
                    "The action on \(target) will be allowed once. \(requester) must then repeat it.",
                    "Die Aktion für \(target) wird einmal erlaubt. \(requester) muss sie danach wiederholen.",
                    "将允许对 \(target) 执行一次该操作。之后 \(requester) 须再次执行。"
                ),
            details: c.details(of: request),
            typedConfirmation: request.isErasure ? target : nil
        )
    } perform: { c in
        let request = try ApproveRequest(id: c.required("id"), target: c.required("target"))
        let result = try c.run(\.approvalApprove, request)
        let outcome =
            if result.erasure == nil {
                c.t(
                    "Approved. The requester must now repeat the action.",
                    "Genehmigt. Der Antragsteller muss die Aktion jetzt wiederholen.",
                    "已批准。申请人现在须再次执行该操作。"
                )
            } else if result.erased == nil {
                c.t(
                    "Approved. A legal hold defers the erasure.",
                    "Genehmigt. Eine Löschsperre schiebt die Löschung auf.",
                    "已批准。清除操作因法律保留而推迟。"
                )
            } else if result.pendingNodes?.isEmpty == false {
                c.t(
                    "The data has been erased. Some nodes have not yet destroyed their copy of the key; see Keys.",
                    "Die Daten wurden gelöscht. Einige Knoten haben ihre Kopie des Schlüssels noch nicht vernichtet; siehe „Schlüssel“.",
                    "数据已清除。部分节点尚未销毁其密钥副本，请查看“密钥”。"
                )
            } else {
                c.t("The data has been erased.", "Die Daten wurden gelöscht.", "数据已清除。")
            }
        return .done(outcome)
    }

    static let cancelRequest = ConsoleAction(
        "security/reject",
        Text("Reject request", "Antrag ablehnen", "拒绝请求"),
        command: \.approvalCancel,
        back: { $0.url("security/approvals") }
    ) { c in
        let request = try c.run(\.approvalShow, IDRequest(id: c.required("id")))
        return ActionForm(
            summary: c.t(
                "The request about \(request.target) will be cancelled, and its action will not run.",
                "Der Antrag zu \(request.target) wird verworfen, und die Aktion wird nicht ausgeführt.",
                "关于 \(request.target) 的请求将被取消，其操作不会执行。"
            ),
            details: c.details(of: request)
        )
    } perform: { c in
        try c.run(\.approvalCancel, IDRequest(id: c.required("id")))
        return .done(
            c.t("The request has been rejected.", "Der Antrag wurde abgelehnt.", "已拒绝该请求。")
        )
    }
}

extension ApprovalResponse {
    fileprivate var isAboutRoom: Bool { target.hasPrefix("!") }
    fileprivate var isApproved: Bool { state == "approved" }
    fileprivate var isErasure: Bool { action == "erasure" || action == "self-service erasure" }
}

extension ConsoleContext {
    fileprivate var requestLabel: String { t("Request", "Antrag", "请求") }
    fileprivate var targetLabel: String { t("Affects", "Betrifft", "对象") }
    fileprivate var requesterLabel: String { t("Requested by", "Beantragt von", "申请人") }

    /// Returns the readable name of the action that a request asks for.
    func purpose(of request: ApprovalResponse) -> HTML {
        guard request.isErasure else {
            // The action is the command's name, followed by its arguments.
            let name = request.action.prefix { $0 != " " }
            let arguments = String(request.action.dropFirst(name.count + 1))
            let role = Role.allCases.first { arguments == "role=\"\($0.name)\"" }.map(
                self.name(of:)
            )
            let note = role.map { t("New role: \($0)", "Neue Rolle: \($0)", "新角色：\($0)") }
            return titled("\(label(ofAction: String(name)))", note ?? arguments)
        }
        let origin = t("Requested by the user", "Vom Benutzer beantragt", "由用户本人申请")
        let name =
            request.isAboutRoom
            ? t(
                "Erase the room’s messages and files",
                "Nachrichten und Dateien des Raums löschen",
                "清除房间的消息和文件"
            )
            : t(
                "Deactivate account and erase its messages and files",
                "Konto deaktivieren und seine Nachrichten und Dateien löschen",
                "停用账户并清除其消息和文件"
            )
        return titled("\(name)", request.action == "erasure" ? "" : origin)
    }

    /// Returns the consequences of approving the erasure of a room or an account.
    fileprivate func erasureSummary(of request: ApprovalResponse) -> String {
        let target = request.target
        guard request.isAboutRoom else {
            return t(
                "The account \(target) will be deactivated, and its messages and files will be erased permanently. This cannot be undone.",
                "Das Konto \(target) wird deaktiviert, und seine Nachrichten und Dateien werden endgültig gelöscht. Das lässt sich nicht rückgängig machen.",
                "账户 \(target) 将被停用，其消息和文件将被永久清除。此操作无法撤销。"
            )
        }
        return t(
            "The messages and files of \(target) will be erased permanently. This cannot be undone.",
            "Die Nachrichten und Dateien von \(target) werden endgültig gelöscht. Das lässt sich nicht rückgängig machen.",
            "\(target) 的消息和文件将被永久清除。此操作无法撤销。"
        )
    }

    fileprivate func state(of request: ApprovalResponse) -> HTML {
        let state =
            request.isApproved
            ? badge(t("Approved", "Genehmigt", "已批准"), .good)
            : badge(t("Waiting", "Offen", "待审批"), .warning)
        let end = request.expiresAt.map { time($0) }
        return titled(state, end.map { t("Expires \($0)", "Läuft ab: \($0)", "过期时间：\($0)") } ?? "")
    }

    fileprivate func details(of request: ApprovalResponse) -> HTML {
        let id = request.target
        let target: HTML = request.isAboutRoom ? roomNames([id])(id) : "\(id)"
        return facts([
            (targetLabel, target), (requestLabel, purpose(of: request)),
            (requesterLabel, titled("\(request.requestedBy)", time(request.requestedAt))),
            (t("Can approve", "Genehmigen dürfen", "可批准者"), list(request.approvers ?? [])),
        ])
    }
}
