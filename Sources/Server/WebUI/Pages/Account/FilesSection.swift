import Accounts
import Commands
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Queries

/// The section of My account in which users withdraw files that they uploaded.
extension AccountPages {
    var filesSection: HTML {
        let strings = FileStrings.of(language)
        return """
            <h2 id="files">\(strings.heading)</h2>
            <p>\(strings.why)</p>
            \(form(.showFiles, strings.show, isQuiet: true))
            """
    }
}

extension AccountCall {
    private static let filesPerPage = 50
    /// The maximum number of files that the list considers. Files are not stored in the order of
    /// their upload, so each page reads all of them. Any other file can be withdrawn by its URI.
    private static let filesScannedMax = 10_000

    /// Returns one page of a user's files, newest first.
    func filesPage(
        of user: UserID,
        _ fields: OAuthFields,
        _ language: PageLanguage
    ) async throws -> HTTPResponse {
        let strings = FileStrings.of(language)
        func form(_ change: AccountChange, _ button: String, _ input: HTML) -> HTML {
            """
            <form method="post" action="account">
            \(input)
            <input type="hidden" name="do" value="\(change.rawValue)">
            <button class="quiet">\(button)</button>
            </form>
            """
        }
        let skipped = Int(UInt16(fields["skip"] ?? "") ?? 0)
        let files = try await gateway.reading.latest([user])
            .media(of: user, limit: Self.filesScannedMax)
            .sorted { $0.row.createdAt > $1.row.createdAt }.dropFirst(skipped)
        var rows: [HTML] = []
        for file in files.prefix(Self.filesPerPage) {
            guard let view = try gateway.reading.media(file.id, file.row) else { continue }
            let input: HTML = "<input type=\"hidden\" name=\"file\" value=\"\(file.id.text)\">"
            let blocked: HTML = "<span class=\"small\">\(strings.blocked)</span>"
            let action = view.isQuarantined ? blocked : form(.withdrawFile, strings.withdraw, input)
            let size = "\((view.media.size + 1_023) / 1_024) KiB"
            rows.append(
                """
                <li><div><strong>\(view.name.isEmpty ? strings.unnamed : view.name)</strong><br>
                <span class="small">\(AccountPages.formatted(file.row.createdAt)) · \(size)</span></div>
                \(action)</li>
                """
            )
        }
        let next = String(skipped + Self.filesPerPage)
        let nextInput: HTML = "<input type=\"hidden\" name=\"skip\" value=\"\(next)\">"
        let older =
            files.count > Self.filesPerPage ? form(.showFiles, strings.older, nextInput) : ""
        let list: HTML =
            rows.isEmpty ? "<p>\(strings.empty)</p>" : "<ul>\(HTML(joining: rows))</ul>"
        let uriInput: HTML = """
            <label for="file">\(strings.uri)</label>
            <input id="file" name="file" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            """
        return Page(
            title: strings.heading,
            language: language,
            content: """
                <h1>\(strings.heading)</h1>
                <p>\(strings.effect)</p>
                \(list)
                \(older)
                \(form(.withdrawFile, strings.withdraw, uriInput))
                <p><a href="account">\(AccountStrings.of(language).account)</a></p>
                """
        ).response
    }

    /// Quarantines one of the user's own files. Only a moderator can release it again.
    ///
    /// - Parameter uri: A content URI or a media ID.
    func withdrawFile(
        _ uri: String,
        of user: AuthenticatedUser,
        _ language: PageLanguage
    ) async throws {
        let text = uri.split(separator: "/").last?.filter { !$0.isWhitespace } ?? ""
        guard let id = MediaID(text), let row = try await gateway.reading.mediaRow(id),
            row.userID == user.userID, case .stored = row.content
        else { throw MatrixError.invalidParam(FileStrings.of(language).notFound) }
        guard !row.isQuarantined else { return }
        let event = AuditEvent(
            "media.withdraw",
            actor: user.userID,
            address: request.remoteAddress.description,
            subject: ByteString("mxc://\(settings.serverName)/\(id.abbreviation)")
        )
        let command = QuarantineMedia(mediaID: id.text, isQuarantined: true)
        try await AuditScope.recording(event) {
            _ = try await perform(.quarantineMedia(command), confirmedBy: user)
        }
    }
}

/// The localised strings about uploaded files in one language.
struct FileStrings: Sendable {
    let heading: String
    let why: String
    let show: String
    let effect: String
    let empty: String
    let unnamed: String
    let older: String
    let uri: String
    let withdraw: String
    let blocked: String
    let wasWithdrawn: String
    let notFound: String

    static func of(_ language: PageLanguage) -> FileStrings {
        switch language {
        case .english: english
        case .german: german
        case .chinese: chinese
        }
    }

    private static let english = FileStrings(
        heading: "Uploaded files",
        why:
            "Deleting a message does not delete its attachment. If you sent a file by mistake, withdraw it.",
        show: "Show my files",
        effect:
            "Nobody can download a withdrawn file, but copies that were already downloaded remain. Only a moderator can restore the file.",
        empty: "You have no uploaded files.",
        unnamed: "Encrypted or unnamed file",
        older: "Show older files",
        uri: "Or enter the address of a file (mxc://…)",
        withdraw: "Withdraw",
        blocked: "Unavailable",
        wasWithdrawn: "The file was withdrawn and can no longer be downloaded.",
        notFound: "You have not uploaded a file with this address."
    )

    private static let german = FileStrings(
        heading: "Hochgeladene Dateien",
        why:
            "Beim Löschen einer Nachricht bleibt ihr Anhang erhalten. Ziehen Sie eine Datei zurück, wenn Sie sie versehentlich gesendet haben.",
        show: "Meine Dateien anzeigen",
        effect:
            "Eine zurückgezogene Datei kann niemand mehr herunterladen. Bereits heruntergeladene Kopien bleiben erhalten. Nur ein Moderator kann die Datei wieder freigeben.",
        empty: "Sie haben keine hochgeladenen Dateien.",
        unnamed: "Verschlüsselte oder unbenannte Datei",
        older: "Ältere Dateien anzeigen",
        uri: "Oder geben Sie die Adresse einer Datei ein (mxc://…)",
        withdraw: "Zurückziehen",
        blocked: "Gesperrt",
        wasWithdrawn: "Die Datei wurde zurückgezogen und kann nicht mehr heruntergeladen werden.",
        notFound: "Sie haben keine Datei mit dieser Adresse hochgeladen."
    )

    private static let chinese = FileStrings(
        heading: "已上传的文件",
        why: "删除消息不会删除其附件。如果误发了文件，请将其撤回。",
        show: "查看我的文件",
        effect: "文件撤回后，任何人都无法再下载，但已下载的副本仍会保留。只有审核员可以恢复该文件。",
        empty: "您没有已上传的文件。",
        unnamed: "已加密或未命名的文件",
        older: "查看更早的文件",
        uri: "或输入文件地址（mxc://…）",
        withdraw: "撤回",
        blocked: "不可用",
        wasWithdrawn: "文件已撤回，无法再下载。",
        notFound: "您没有上传过此地址的文件。"
    )
}
