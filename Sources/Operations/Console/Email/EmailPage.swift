import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The length of the email queue, and the messages that have failed.
    static let email = ConsolePage(
        "users/email",
        Text("Email delivery"),
        guide: "Configure#send-email",
        isAllowed: { $0.can(\.emailStatus) }
    ) { c in
        let status = try c.run(\.emailStatus)
        return "\(c.usersHeader)\(c.queueCard(status))\(c.failuresCard(status))"
    }
}

extension ConsoleContext {
    fileprivate func queueCard(_ status: EmailStatusResponse) -> HTML {
        var rows: [(String, HTML)] = [
            (t("Status"), status.available ? badge(t("Active"), .good) : badge(t("Not set up"))),
            (t("Waiting emails"), "\(number(status.waiting))"),
        ]
        if let oldest = status.oldestQueuedAt {
            rows.append((t("Oldest email"), "\(time(oldest))"))
        }
        rows.append((t("Failed emails"), "\(number(status.failed))"))
        return card(t("Email delivery"), actions: [button(.testEmail)], facts(rows))
    }

    fileprivate func failuresCard(_ status: EmailStatusResponse) -> HTML {
        let rows = status.failures.map { failure -> [HTML] in
            let reason =
                switch failure.reason {
                case .refused: t("Refused by the mail server")
                case .expired: t("Expired before delivery")
                case .deferred: t("Deferred, will be retried")
                }
            let code = failure.replyCode.map { " (\($0))" } ?? ""
            return [
                titled("\(failure.userID)"), "\(name(of: failure.kind))", "\(reason + code)",
                "\(time(failure.queuedAt))",
            ]
        }
        return card(
            t("Failed emails"),
            t("Refused and expired emails are listed for seven days, and are not sent again."),
            table(
                [userLabel, t("Kind"), t("Reason"), t("Time")],
                rows,
                empty: empty(t("No failed emails"))
            )
        )
    }

    private func name(of kind: EmailStatusResponse.Kind) -> String {
        switch kind {
        case .passwordReset: t("Password reset", context: "kind of email")
        case .verification: t("Address verification", context: "kind of email")
        case .securityNotice: t("Security notice", context: "kind of email")
        case .invitation: t("Invitation", context: "kind of email")
        case .digest: t("Missed messages", context: "kind of email")
        }
    }
}
