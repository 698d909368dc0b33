import AdminDefinitions
import AdminProtocol
import WebUI

extension ConsolePage {
    /// The files that one user has uploaded. The page shows neither their names nor their content.
    static let media = ConsolePage(
        "rooms/media",
        Text("Files", "Dateien", "文件"),
        isAllowed: { $0.can(\.mediaList) }
    ) { c in
        let search = c.filterForm(
            [
                c.textField(
                    "name",
                    c.t("Uploaded by (username)", "Hochgeladen von (Benutzername)", "上传者（用户名）")
                )
            ],
            button: c.t("Show files", "Dateien anzeigen", "显示文件")
        )
        let card = c.card(
            c.t("Uploaded files", "Hochgeladene Dateien", "上传的文件"),
            c.t(
                "Users cannot download a quarantined file until it is released.",
                "Eine Datei in Quarantäne kann niemand herunterladen, bis sie freigegeben wird.",
                "被隔离的文件在解除隔离前无法下载。"
            ),
            actions: [
                c.button(
                    .quarantineFile,
                    label: c.t(
                        "Quarantine by file address",
                        "Quarantäne per Dateiadresse",
                        "按文件地址隔离"
                    )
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
        Text("Quarantine file", "Datei in Quarantäne", "隔离文件"),
        command: \.mediaQuarantine,
        isDestructive: true,
        back: toFiles
    ) { c in
        ActionForm(
            summary: c.t(
                "Users will be unable to download this file until it is released. Existing downloads remain on users’ devices.",
                "Niemand kann diese Datei herunterladen, bis sie freigegeben wird. Vorhandene Kopien bleiben auf den Geräten der Benutzer.",
                "在解除隔离前，任何人都无法下载此文件。已下载的副本仍保留在用户设备上。"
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
        return .done(c.t("\(uri) is quarantined.", "\(uri) ist in Quarantäne.", "已隔离 \(uri)。"))
    }

    static let releaseFile = ConsoleAction(
        "rooms/release",
        Text("Release file", "Datei freigeben", "解除隔离"),
        command: \.mediaQuarantine,
        back: toFiles
    ) { c in
        let uri = try c.required("uri")
        return ActionForm(
            summary: c.t(
                "Users will be able to download \(uri) again. The uploader may have withdrawn the file on purpose.",
                "Benutzer können \(uri) wieder herunterladen. Möglicherweise wurde die Datei absichtlich zurückgezogen.",
                "用户将可以重新下载 \(uri)。该文件可能是上传者有意撤回的。"
            )
        )
    } perform: { c in
        let uri = try c.required("uri")
        try c.run(\.mediaQuarantine, MediaQuarantineRequest(uri: uri, release: true))
        return .done(
            c.t("\(uri) has been released.", "\(uri) wurde freigegeben.", "已解除 \(uri) 的隔离。")
        )
    }

    private static func toFiles(_ c: ConsoleContext) -> String {
        c.url("rooms/media", ["name": c["name"]])
    }
}

extension ConsoleContext {
    fileprivate var fileLabel: String { t("File address", "Dateiadresse", "文件地址") }

    fileprivate func fileTable() throws -> HTML {
        guard let name = self["name"] else {
            return empty(
                t("Enter a username", "Geben Sie einen Benutzernamen ein", "请输入用户名"),
                t(
                    "The list shows up to 1,000 files of that user.",
                    "Die Liste zeigt bis zu 1.000 Dateien dieses Benutzers.",
                    "列表最多显示该用户的 1,000 个文件。"
                )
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
                    ? badge(t("Quarantined", "In Quarantäne", "已隔离"), .bad)
                    : badge(t("Available", "Verfügbar", "可下载"), .good),
                button(
                    file.quarantined ? .releaseFile : .quarantineFile,
                    ["uri": file.uri, "name": name],
                    label: file.quarantined
                        ? t("Release", "Freigeben", "解除隔离") : t("Quarantine", "Sperren", "隔离")
                ),
            ]
        }
        let list = table(
            [
                fileLabel, t("Uploaded", "Hochgeladen", "上传时间"), t("Size", "Größe", "大小"),
                statusLabel, "",
            ],
            rows,
            empty: empty(
                t("This user has no files", "Dieser Benutzer hat keine Dateien", "该用户没有文件")
            )
        )
        return "\(list)\(shown.pager)"
    }
}
