import AdminProtocol
import Localization
import WebUI

extension ConsoleContext {
    /// Returns the card with the state of the media store, or nothing if the cluster has none.
    func mediaStoreCard() -> HTML {
        guard let status = try? run(\.mediaStoreStatus), let target = status.target else {
            return ""
        }
        func total(_ files: Int64?, _ size: Int64?) -> HTML {
            guard let files, let size else { return "\(t("Unknown"))" }
            return "\(number(files)) (\(bytes(size)))"
        }
        let isActive = status.state == .active
        let phase = badge(isActive ? t("Active") : t("Moving files back"))
        let summary = facts([
            (t("Target"), code(target)),
            (statusLabel, status.healthy ? phase : badge(t("Needs attention"), .bad)),
            (t("Files in the store"), total(status.storedFiles, status.storedBytes)),
            (t("Files not yet in the store"), total(status.pendingFiles, status.pendingBytes)),
            (t("Missing or corrupt files"), "\(number(status.damagedFiles))"),
        ])
        let limit = bytes(status.cacheLimitBytes)
        let rows = status.nodes.map { node -> [HTML] in
            let amount =
                isActive
                ? node.cachedBytes.map { "\(bytes($0)) / \(limit)" }
                : node.filesToMoveBack.map { number($0) }
            let state = node.reachable == nil ? badge(t("Unknown")) : badge(t("Healthy"), .good)
            return ["\(node.name)", "\(amount ?? "")", node.error.map(message) ?? state]
        }
        let nodes = table(
            [t("Node"), isActive ? t("Cache usage") : t("Files to move back"), statusLabel],
            rows
        )
        let advice = status.nextStep.map { step -> HTML in
            "<p>\(message(step))</p>\(englishOnlyHint)"
        }
        return card(t("Media store"), "\(advice ?? "")\(summary)\(nodes)")
    }
}
