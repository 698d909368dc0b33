import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The suspected attacks, with their evidence. Open detections come first.
    static let detections = ConsolePage(
        "security",
        Text("Security"),
        guide: "Incidents#respond-to-attacks",
        icon: .security,
        isAllowed: { $0.can(\.detectionList) }
    ) { c in
        let all = try c.run(\.detectionList, DetectionListRequest(all: true)).detections
        let page = c.page(of: all.filter(\.isOpen) + all.filter { !$0.isOpen })
        let (open, past) = (page.items.filter(\.isOpen), page.items.filter { !$0.isOpen })
        let none = c.empty(
            c.t("No open detections"),
            c.t("Suspected attacks, such as password guessing, appear here with their evidence."),
            icon: .security
        )
        let openCard = c.card(
            c.t("Open detections"),
            c.t(
                "A detection ends by itself one hour after its latest evidence. To stop an attack, block its network under “IP rules”. The account is often the victim, so lock it only if it may be compromised."
            ),
            open.isEmpty ? none : c.items(open)
        )
        let pastCard = c.card(
            c.t("Earlier detections"),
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
        Text("Dismiss detection", context: "detections"),
        command: \.detectionDismiss
    ) { c in
        let id = try c.required("id")
        let open = try c.run(\.detectionList, DetectionListRequest()).detections
        guard let detection = open.first(where: { $0.id == id }) else {
            throw AdminFailure.badArgument(
                c.t("This detection is not open.")
            )
        }
        let subject = [detection.userID, detection.network].compactMap { $0 }.joined(
            separator: ", "
        )
        let name = "\(c.title(of: detection))\(subject.isEmpty ? "" : " (\(subject))")"
        return ActionForm(
            summary: c.t(
                "“\(name)” will be closed, and any slowdown that it caused will end. The same activity is then ignored for up to an hour. A locked account stays locked until you unlock it."
            ),
            details: c.facts(c.evidence(of: detection))
        )
    } perform: { c in
        try c.run(\.detectionDismiss, IDRequest(id: c.required("id")))
        return .done(
            c.t("The detection has been dismissed.")
        )
    }
}

extension DetectionSummary {
    fileprivate var isOpen: Bool { state == .open }
}

extension ConsoleContext {
    var securityHeader: HTML {
        let heading = header(
            ConsolePage.detections.title[language],
            t("Respond to attacks, and control who can reach and change the server.")
        )
        let pages: [ConsolePage] = [.detections, .ipRules, .approvals, .keys, .serviceTokens]
        return "\(heading)\(tabs(pages, firstLabel: t("Detections")))"
    }

    fileprivate func items(_ detections: [DetectionSummary]) -> HTML {
        let items = detections.map { detection -> HTML in
            let state =
                switch detection.state {
                case .open: badge(t("Open"), .bad)
                case .dismissed: badge(t("Dismissed"))
                case .ended: badge(t("Ended"))
                }
            let dismiss = button(
                .dismissDetection,
                ["id": detection.id],
                label: t("Dismiss")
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
            facts.append((t("Account"), userLink(user)))
        }
        if let network = detection.network {
            facts.append((t("Network"), code(network)))
        }
        let response =
            switch detection.response {
            case "throttle": t("Alerted and slowed down")
            case "sign_out": t("Alerted and signed out")
            case "lock":
                t("Alerted and locked the account")
            default:
                t("Alert only; nothing was blocked")
            }
        facts.append((t("Evidence"), message(detection.evidence)))
        facts.append((t("Response"), "\(response)"))
        facts.append((t("Detected"), "\(time(detection.detectedAt))"))
        return facts
    }

    fileprivate func title(of detection: DetectionSummary) -> String {
        switch detection.kind {
        case "password_guessing": t("Password guessing")
        case "password_spraying":
            t("Password guessing on many accounts")
        case "shared_session":
            t("One session in two networks")
        case "bulk_reading":
            t("Unusual amount of reading or downloading")
        case "spam":
            t("Burst of messages or invitations")
        case "privileged_action":
            t("Unusual administrative action")
        default: detection.kind
        }
    }
}
