package import Accounts
package import AdminProtocol
import Homeserver
import Platform

/// The rows of a CSV file for `user.import`, and the problems that have been found in them.
package struct UserFile: Sendable {
    /// One account of the file.
    package struct Row: Sendable {
        package let line: Int
        package let details: AccountDetails
        /// All local groups of the user, or nil if the file has no such column.
        package let groups: [String]?
    }

    private static let rowsMax = 20_000
    private static let columns = [
        "username", "display_name", "email", "groups", "sso_id", "kind", "expires", "region",
    ]

    package private(set) var rows: [Row] = []
    private var problems: [(line: Int, text: String)] = []

    /// Parses a file. It throws only if no row can be read, and records the problems of single rows.
    ///
    /// - Parameter provider: The identity provider of the column `sso_id`.
    package init(_ text: String, provider: String?) throws(AdminFailure) {
        let tooLarge = AdminFailure.badArgument(
            "The file has more than \(UserImportRequest.bytesMax >> 20) MiB of text or more than "
                + "\(Self.rowsMax) accounts. Split it into several files."
        )
        guard text.utf8.count <= UserImportRequest.bytesMax else { throw tooLarge }
        let records = CSVReader.records(in: text, limit: Self.rowsMax + 2)
        guard records.count <= Self.rowsMax + 1 else { throw tooLarge }
        var header = (records.first?.fields ?? []).map {
            $0.lowercased().split(separator: " ").joined(separator: "_")
        }
        // Spreadsheet programs also write the empty columns that were once in use.
        while header.last == "" { header.removeLast() }
        // Only an export may have other columns, so that a column `role` is not silently ignored.
        let isExport = CSVWriter.userColumns.allSatisfy { header.contains($0) }
        let known = Self.columns + (isExport ? CSVWriter.userColumns : [])
        guard header.contains("username"), header.allSatisfy({ known.contains($0) }),
            Set(header).count == header.count
        else {
            throw .badArgument(
                "The first row has a missing, unknown or repeated column. `username` is required, "
                    + "and the other possible columns are: \(Self.columns.dropFirst().joined(separator: ", "))."
            )
        }
        for record in records.dropFirst() { add(record, header: header, provider: provider) }
    }

    private mutating func add(_ record: CSVReader.Record, header: [String], provider: String?) {
        let line = record.line
        guard let fields = record.fields else {
            return reject(line, "A quotation mark is misplaced or not closed.")
        }
        guard fields.count >= header.count, fields.dropFirst(header.count).allSatisfy(\.isEmpty)
        else { return reject(line, "Expected \(header.count) values, but found \(fields.count).") }
        func value(_ column: String) -> String? {
            header.firstIndex(of: column).flatMap {
                fields[$0].isEmpty ? nil : CSVWriter.unescaped(fields[$0])
            }
        }
        guard let name = value("username") else { return reject(line, "The username is missing.") }
        var details = AccountDetails(
            name: name,
            displayName: value("display_name"),
            email: value("email")
        )
        details.region = value("region")
        if let subject = value("sso_id") {
            details.identity = provider.map { ExternalIdentity(provider: $0, subject: subject) }
            if provider == nil {
                reject(
                    line,
                    "`sso_id` needs a configured OIDC or LDAP provider. If there are several, "
                        + "select one with `--provider`."
                )
            }
        }
        let kind = value("kind").flatMap { UserKind(rawValue: $0.lowercased()) }
        if kind == nil, value("kind") != nil {
            reject(line, "The kind must be staff, external or other.")
        }
        do throws(AdminFailure) {
            details.kind = try AccountKind.parse(kind, expires: value("expires"))
        } catch {
            reject(line, error.message)
        }
        let groups = (value("groups") ?? "").split { $0 == ";" || $0 == "|" }
            .map { CSVReader.trimmed(String($0)) }.filter { !$0.isEmpty }
        if let problem = groups.compactMap({ UserGroupRow.problem(withName: $0) }).first {
            reject(line, problem)
        }
        rows.append(
            Row(line: line, details: details, groups: header.contains("groups") ? groups : nil)
        )
    }

    mutating func reject(_ line: Int, _ problem: String) { problems.append((line, problem)) }

    /// Throws an error that lists all problems, if there are any.
    package func checkValid() throws(AdminFailure) {
        guard !problems.isEmpty else { return }
        let lines = problems.sorted { $0.line < $1.line }.map { "\nLine \($0.line): \($0.text)" }
        throw .badArgument(
            "Nothing was changed. Correct these lines and import the file again:" + lines.joined()
        )
    }
}
