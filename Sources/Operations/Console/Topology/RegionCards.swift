import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The cards of the Cluster page that show what works and what is waiting in each region.
extension ConsoleContext {
    func regionCards(_ regions: [RegionStatus]) -> HTML {
        guard !regions.isEmpty else { return "" }
        return columns(regions.map { card(t("Region: \($0.name)"), facts(of: $0)) })
    }

    private func facts(of region: RegionStatus) -> HTML {
        func text(_ value: JSONValue?, _ format: (Int64) -> String) -> String? {
            guard let value else { return nil }
            return value.integer.map(format) ?? value.bool.map { $0 ? t("Yes") : t("No") }
                ?? (value == "no backup" ? t("No backup") : t("Unknown"))
        }
        func plain(_ value: JSONValue?) -> String? { text(value) { number($0) } }
        func capped(_ value: JSONValue) -> String? {
            text(value) { number($0) + ($0 < RegionStatus.countMax ? "" : "+") }
        }
        let rows: [(String, String?)] = [
            (t("Sending messages"), plain(region.messages)),
            (t("Sign-in and uploads"), plain(region.logins)),
            (t("Administration"), plain(region.administration)),
            (t("Autonomy ends"), text(region.autonomyEndsAt) { time($0) }),
            (t("Incoming to-device queue"), capped(region.queuedToDeviceIn)),
            (t("Outgoing to-device queue"), capped(region.queuedToDeviceOut)),
            (t("Queued audit entries"), plain(region.queuedAuditEntries)),
            (t("Pending locks"), plain(region.pendingLocks)),
            (t("Local blocks"), plain(region.localBlocks)),
            (t("Backed up until"), text(region.backedUpUntil) { time($0, withSeconds: true) }),
            (t("Changes not backed up"), plain(region.entriesNotBackedUp)),
        ]
        let known = rows.compactMap { label, value -> (String, HTML)? in
            value.map { (label, "\($0)") }
        }
        return facts([(statusLabel, badge(for: region.state))] + known)
    }

    private func badge(for state: RegionStatus.State) -> HTML {
        switch state {
        case .connected: badge(t("Connected"), .good)
        case .unreachable: badge(t("Unreachable"), .bad)
        case .recovering: badge(t("Recovery in progress"), .warning)
        case .noQuorum: badge(t("Quorum lost"), .bad)
        case .cutOff: badge(t("Cut off"), .warning)
        case .autonomyEnded: badge(t("Autonomy has ended"), .bad)
        }
    }
}
