import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The files that one user has uploaded. The page shows neither their names nor their content.
    static let media = ConsolePage(
        "rooms/media",
        Text("Files"),
        guide: "Moderation#block-or-delete-a-file",
        isAllowed: { $0.can(\.mediaList) }
    ) { c in
        let search = c.filterForm(
            [
                c.textField(
                    "name",
                    c.t("Uploaded by (username)")
                )
            ],
            button: c.t("Show files")
        )
        let card = c.card(
            c.t("Uploaded files", context: "media"),
            c.t("Users cannot download a quarantined file until it is released."),
            actions: [
                c.button(
                    .quarantineFile,
                    label: c.t("Quarantine by file address")
                )
            ],
            "\(search)\(try c.fileTable())"
        )
        return "\(c.roomsHeader)\(card)"
    }
}

extension ConsoleAction {
    static let quarantineFile = ConsoleAction(
        "rooms/quarantine",
        Text("Quarantine file"),
        command: \.mediaQuarantine,
        isDestructive: true,
        back: toFiles
    ) { c in
        ActionForm(
            summary: c.t(
                "Users will be unable to download this file until it is released. Existing downloads remain on users’ devices."
            ),
            fields: [
                c.textField(
                    "uri",
                    c.fileLabel,
                    placeholder: "mxc://\(c.serverName)/…",
                    isRequired: true
                )
            ]
        )
    } perform: { c in
        let uri = try c.run(\.mediaQuarantine, MediaQuarantineRequest(uri: c.required("uri"))).uri
        return .done(c.t("\(uri) is quarantined."))
    }

    static let releaseFile = ConsoleAction(
        "rooms/release",
        Text("Release file"),
        command: \.mediaQuarantine,
        back: toFiles
    ) { c in
        let uri = try c.required("uri")
        return ActionForm(
            summary: c.t(
                "Users will be able to download \(uri) again. The uploader may have withdrawn the file on purpose."
            )
        )
    } perform: { c in
        let uri = try c.required("uri")
        try c.run(\.mediaQuarantine, MediaQuarantineRequest(uri: uri, release: true))
        return .done(
            c.t("\(uri) has been released.")
        )
    }

    private static func toFiles(_ c: ConsoleContext) -> String {
        c.url("rooms/media", ["name": c["name"]])
    }
}

extension ConsoleContext {
    fileprivate var fileLabel: String { t("File address") }

    fileprivate func fileTable() throws -> HTML {
        guard let name = self["name"] else {
            return empty(
                t("Enter a username"),
                t("The list shows up to 1,000 files of that user.")
            )
        }
        let files: [MediaFileSummary]
        do {
            files = try run(\.mediaList, NameRequest(name: name)).files
        } catch let failure as AdminFailure where failure.code == "M_NOT_FOUND" {
            return noMatches(hasMore: false)
        }
        let shown = page(of: files.sorted { $0.uploadedAt > $1.uploadedAt })
        let rows = shown.items.map { file -> [HTML] in
            [
                code(file.uri), "\(time(file.uploadedAt))", "\(bytes(file.sizeBytes))",
                file.quarantined
                    ? badge(t("Quarantined"), .bad)
                    : badge(t("Available"), .good),
                button(
                    file.quarantined ? .releaseFile : .quarantineFile,
                    ["uri": file.uri, "name": name],
                    label: file.quarantined
                        ? t("Release") : t("Quarantine")
                ),
            ]
        }
        let list = table(
            [
                fileLabel, t("Uploaded"), t("Size"),
                statusLabel, "",
            ],
            rows,
            empty: empty(
                t("This user has no files")
            )
        )
        return "\(list)\(shown.pager)"
    }
}
