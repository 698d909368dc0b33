import AdminDefinitions
import AdminProtocol
import WebUI

extension ConsolePage {
    /// The suspected attacks, with their evidence. Open detections come first.
    static let detections = ConsolePage(
        "security",
        Text("Security", "Sicherheit", "安全"),
        icon: .security,
        isAllowed: { $0.can(\.detectionList) }
    ) { c in
        let all = try c.run(\.detectionList, DetectionListRequest(all: true)).detections
        let page = c.page(of: all.filter(\.isOpen) + all.filter { !$0.isOpen })
        let (open, past) = (page.items.filter(\.isOpen), page.items.filter { !$0.isOpen })
        let none = c.empty(
            c.t("No open detections", "Keine offenen Erkennungen", "没有未处理的异常"),
            c.t(
                "Suspected attacks, such as password guessing, appear here with their evidence.",
                "Vermutete Angriffe wie das Erraten von Passwörtern erscheinen hier mit ihren Belegen.",
                "密码猜测等疑似攻击及其证据会显示在此处。"
            ),
            icon: .security
        )
        let openCard = c.card(
            c.t("Open detections", "Offene Erkennungen", "未处理的异常"),
            c.t(
                "A detection ends by itself one hour after its latest evidence. To stop an attack, block its network under “IP rules”. The account is often the victim, so lock it only if it may be compromised.",
                "Eine Erkennung endet eine Stunde nach dem letzten Beleg von selbst. Um einen Angriff zu stoppen, sperren Sie sein Netz unter „IP-Regeln“. Das Konto ist oft das Opfer. Sperren Sie es nur, wenn es kompromittiert sein könnte.",
                "异常会在最后一次出现证据的一小时后自动结束。如需阻止攻击，请在“IP 规则”中阻止其网络。账户通常是受害者，仅在其可能已被盗用时才应锁定。"
            ),
            open.isEmpty ? none : c.items(open)
        )
        let pastCard = c.card(
            c.t("Earlier detections", "Frühere Erkennungen", "历史异常"),
            c.items(past)
        )
        let showsOpen = !open.isEmpty || !all.contains(where: \.isOpen)
        return
            "\(c.securityHeader)\(showsOpen ? openCard : "")\(past.isEmpty ? "" : pastCard)\(page.pager)"
    }
}

extension ConsoleAction {
    static let dismissDetection = ConsoleAction(
        "security/dismiss",
        Text("Dismiss detection", "Erkennung verwerfen", "忽略异常"),
        command: \.detectionDismiss
    ) { c in
        let id = try c.required("id")
        let open = try c.run(\.detectionList, DetectionListRequest()).detections
        guard let detection = open.first(where: { $0.id == id }) else {
            throw AdminFailure.badArgument(
                c.t(
                    "This detection is not open.",
                    "Diese Erkennung ist nicht offen.",
                    "该异常不存在或已结束。"
                )
            )
        }
        let subject = [detection.userID, detection.network].compactMap { $0 }.joined(
            separator: ", "
        )
        let name = "\(c.title(of: detection))\(subject.isEmpty ? "" : " (\(subject))")"
        return ActionForm(
            summary: c.t(
                "“\(name)” will be closed, and any slowdown that it caused will end. The same activity is then ignored for up to an hour. A locked account stays locked until you unlock it.",
                "„\(name)“ wird geschlossen, und eine dadurch ausgelöste Drosselung endet. Dieselbe Aktivität wird danach bis zu einer Stunde ignoriert. Ein gesperrtes Konto bleibt gesperrt, bis Sie es entsperren.",
                "“\(name)”将被关闭，由其引起的限速也将解除。之后最多一小时内，相同的活动将被忽略。被锁定的账户在您解锁前仍保持锁定。"
            ),
            details: c.facts(c.evidence(of: detection))
        )
    } perform: { c in
        try c.run(\.detectionDismiss, IDRequest(id: c.required("id")))
        return .done(
            c.t("The detection has been dismissed.", "Die Erkennung wurde verworfen.", "已忽略该异常。")
        )
    }
}

extension DetectionSummary {
    fileprivate var isOpen: Bool { state == "open" }
}

extension ConsoleContext {
    var securityHeader: HTML {
        let heading = header(
            ConsolePage.detections.title[language],
            t(
                "Respond to attacks, and control who can reach and change the server.",
                "Auf Angriffe reagieren und steuern, wer den Server erreichen und ändern darf.",
                "应对攻击，并控制谁可以访问和更改服务器。"
            )
        )
        let pages: [ConsolePage] = [.detections, .ipRules, .approvals, .keys, .serviceTokens]
        return "\(heading)\(tabs(pages, firstLabel: t("Detections", "Erkennungen", "异常检测")))"
    }

    fileprivate func items(_ detections: [DetectionSummary]) -> HTML {
        let items = detections.map { detection -> HTML in
            let state =
                switch detection.state {
                case "open": badge(t("Open", "Offen", "未处理"), .bad)
                case "dismissed": badge(t("Dismissed", "Verworfen", "已忽略"))
                default: badge(t("Ended", "Beendet", "已结束"))
                }
            let dismiss = button(
                .dismissDetection,
                ["id": detection.id],
                label: t("Dismiss", "Verwerfen", "忽略")
            )
            return """
                <li><div><p>\(state)<strong>\(title(of: detection))</strong></p>\
                \(facts(evidence(of: detection)))</div>\(detection.isOpen ? dismiss : "")</li>
                """
        }
        return "<ul class=\"items\">\(HTML(joining: items))</ul>"
    }

    fileprivate func evidence(of detection: DetectionSummary) -> [(String, HTML)] {
        var facts: [(String, HTML)] = []
        if let user = detection.userID {
            facts.append((t("Account", "Konto", "账户"), userLink(user)))
        }
        if let network = detection.network {
            facts.append((t("Network", "Netz", "网络"), code(network)))
        }
        let response =
            switch detection.response {
            case "throttle": t("Alerted and slowed down", "Alarmiert und gedrosselt", "已告警并限速")
            case "sign_out": t("Alerted and signed out", "Alarmiert und abgemeldet", "已告警并强制退出登录")
            case "lock":
                t("Alerted and locked the account", "Alarmiert und Konto gesperrt", "已告警并锁定账户")
            default:
                t(
                    "Alert only; nothing was blocked",
                    "Nur Alarm; nichts wurde blockiert",
                    "仅告警，未阻止任何操作"
                )
            }
        facts.append((t("Evidence", "Belege", "证据"), message(detection.evidence)))
        facts.append((t("Response", "Reaktion", "响应"), "\(response)"))
        facts.append((t("Detected", "Erkannt", "检测时间"), "\(time(detection.detectedAt))"))
        return facts
    }

    fileprivate func title(of detection: DetectionSummary) -> String {
        switch detection.kind {
        case "password_guessing": t("Password guessing", "Erraten eines Passworts", "密码猜测")
        case "password_spraying":
            t(
                "Password guessing on many accounts",
                "Erraten von Passwörtern vieler Konten",
                "针对多个账户的密码猜测"
            )
        case "shared_session":
            t("One session in two networks", "Eine Sitzung in zwei Netzen", "同一会话出现在两个网络")
        case "bulk_reading":
            t("Unusual amount of reading or downloading", "Ungewöhnlich viele Abrufe", "异常的大量读取或下载")
        case "spam":
            t(
                "Burst of messages or invitations",
                "Flut von Nachrichten oder Einladungen",
                "大量发送消息或邀请"
            )
        case "privileged_action":
            t("Unusual administrative action", "Ungewöhnliche Verwaltungsaktion", "异常的管理操作")
        default: detection.kind
        }
    }
}
