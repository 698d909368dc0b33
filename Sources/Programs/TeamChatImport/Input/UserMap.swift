import ArchiveFormat
import MatrixModel
import Platform
import Primitives

/// The administrator's CSV file that assigns names, addresses and identities to the source's users.
struct UserMap {
    struct Row {
        /// The file and the line, for errors.
        let place: String
        var userID: UserID?
        var email: ByteString?
        var identity: JSONValue?
    }

    private static let bytesMax = 32 << 20
    private static let columns = ["source", "username", "email", "sso_provider", "sso_id"]

    var rows: [ByteString: Row] = [:]

    init(_ path: String?, server: ServerName) throws {
        guard let path else { return }
        guard let bytes = try Files.read(path, limit: Self.bytesMax + 1),
            bytes.count <= Self.bytesMax,
            let text = String(textFile: bytes),
            !CombiningMarks.exceedLimit(in: Array(text.utf8)[...])
        else {
            throw ArchiveFailure(
                "Cannot read \(path). Pass a CSV file in UTF-8 of at most \(Self.bytesMax >> 20) MiB."
            )
        }
        let records = CSVReader.records(in: text, limit: .max)
        let header = records.first?.fields ?? []
        guard header.contains("source"),
            Set(header).intersection(Self.columns).count == header.count
        else {
            throw Self.failure(
                "\(path), line 1",
                "the columns must be `source` and any of "
                    + Self.columns.dropFirst().joined(separator: ", ")
            )
        }
        var seen: Set<ByteString> = []
        for record in records.dropFirst() {
            let place = "\(path), line \(record.line)"
            func require(_ condition: Bool, _ problem: String) throws {
                if !condition { throw Self.failure(place, problem) }
            }
            func value(_ column: String) -> String {
                header.firstIndex(of: column).flatMap { record.fields?[$0] } ?? ""
            }
            try require(record.fields?.count == header.count, "expected \(header.count) values")
            let (name, email) = (value("username").lowercased(), value("email").lowercased())
            let (provider, subject) = (value("sso_provider"), value("sso_id"))
            var row = Row(
                place: place,
                userID: UserID(new: name, on: server),
                email: Self.address(email)
            )
            try require(
                name.isEmpty || row.userID != nil,
                "a user name may contain only a-z, 0-9 and . _ = - / +"
            )
            try require(email.isEmpty || row.email != nil, "the email address is invalid")
            try require(
                provider.isEmpty == subject.isEmpty,
                "sso_provider and sso_id are needed together"
            )
            if !subject.isEmpty {
                row.identity = ["provider": .string(provider), "subject": .string(subject)]
            }
            let unique = [
                ("source", value("source")), ("username", name), ("email", email),
                ("sso_id at \(provider)", subject),
            ]
            for (column, text) in unique where !text.isEmpty {
                try require(
                    seen.insert("\(column)\n\(text)").inserted,
                    "an earlier line has the same \(column)"
                )
            }
            rows[ByteString(value("source"))] = row
        }
    }

    /// Returns an email address in lower case, or nil if the server would not accept it.
    static func address(_ text: String) -> ByteString? {
        let parts = text.utf8.split(separator: UInt8(ascii: "@"), omittingEmptySubsequences: false)
        guard text.utf8.count <= 254, parts.count == 2, !parts.contains(where: \.isEmpty),
            text.utf8.allSatisfy({ 0x21...0x7E ~= $0 && !"\"(),:;<>[\\]".utf8.contains($0) })
        else { return nil }
        return ByteString(text.lowercased())
    }

    static func failure(_ place: String, _ problem: String) -> ArchiveFailure {
        ArchiveFailure("\(place): \(problem). Correct the line and run the command again.")
    }
}
