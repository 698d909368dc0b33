import Accounts
import Commands
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// The section of My account in which users withdraw files that they uploaded.
extension AccountPages {
    var filesSection: HTML {
        """
        <h2 id="files">\(language.t("Uploaded files"))</h2>
        <p>\(language.t("Deleting a message does not delete its attachment. If you sent a file by mistake, withdraw it."))</p>
        \(form(.showFiles, language.t("Show my files"), isQuiet: true))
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
            let blocked: HTML = "<span class=\"small\">\(language.t("Unavailable"))</span>"
            let action =
                view.isQuarantined ? blocked : form(.withdrawFile, language.t("Withdraw"), input)
            let size = "\((view.media.size + 1_023) / 1_024) KiB"
            rows.append(
                """
                <li><div><strong>\(view.name.isEmpty ? language.t("Encrypted or unnamed file") : view.name)</strong><br>
                <span class="small">\(language.formatted(file.row.createdAt)) · \(size)</span></div>
                \(action)</li>
                """
            )
        }
        let next = String(skipped + Self.filesPerPage)
        let nextInput: HTML = "<input type=\"hidden\" name=\"skip\" value=\"\(next)\">"
        let older =
            files.count > Self.filesPerPage
            ? form(.showFiles, language.t("Show older files"), nextInput) : ""
        let list: HTML =
            rows.isEmpty
            ? "<p>\(language.t("You have no uploaded files."))</p>"
            : "<ul>\(HTML(joining: rows))</ul>"
        let uriInput: HTML = """
            <label for="file">\(language.t("Or enter the address of a file (mxc://…)"))</label>
            <input id="file" name="file" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            """
        return Page(
            title: language.t("Uploaded files"),
            language: language,
            content: """
                <h1>\(language.t("Uploaded files"))</h1>
                <p>\(language.t("Nobody can download a withdrawn file, but copies that were already downloaded remain. Only a moderator can restore the file."))</p>
                \(list)
                \(older)
                \(form(.withdrawFile, language.t("Withdraw"), uriInput))
                <p><a href="account">\(language.t("My account"))</a></p>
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
        else {
            throw MatrixError.invalidParam(
                language.t("You have not uploaded a file with this address.")
            )
        }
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
