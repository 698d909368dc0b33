import ArchiveFormat
import Configuration
import Encryption
import Glibc
import MatrixModel
import Platform
import Primitives

/// The files that local users have uploaded to Synapse.
struct MediaStore {
    /// The table and the condition for complete uploads.
    static let uploads =
        "local_media_repository WHERE url_cache IS NULL AND media_length IS NOT NULL"
    private static let chunkBytes = 1 << 20

    private let database: any Database
    private var directory = ""

    /// Throws if files are unreadable, or if they may exist only in a storage provider such as S3.
    init(_ source: Source) throws {
        database = source.database
        guard try database.count(Self.uploads) > 0 else { return }
        let store = source.configuration["media_store_path"]?.string ?? "media_store"
        directory = try source.configuration.locate(store, setting: "media_store_path")
        guard Files.exists(directory + "/local_content") else {
            throw ArchiveFailure(
                "\(directory) contains no uploaded files. Correct `media_store_path` in a further "
                    + "--from file. To import without files, create the directory local_content there."
            )
        }
        let hasProviders = source.configuration["media_storage_providers"]?.isOn == true
        try database.forEach("SELECT media_id FROM \(Self.uploads)") { row in
            guard let path = path(of: row["media_id"]), access(path, R_OK) != 0 else { return }
            guard errno == ENOENT else {
                throw ArchiveFailure(
                    "Cannot read the uploaded file \(path). Run the command with sudo."
                )
            }
            guard hasProviders else { return }
            throw ArchiveFailure(
                "The uploaded file \(path) is missing. Copy all files from the storage provider to the "
                    + "media store. To omit lost files, set `media_storage_providers: []` in a further --from file."
            )
        }
    }

    func write(to archive: ArchiveWriter, accounts: Accounts) throws {
        try database.forEach("SELECT * FROM local_media_repository ORDER BY created_ts") { row in
            let id = row["media_id"]
            func omit(_ reason: String) throws {
                try archive.addNote(.omitted, reason, subject: id)
            }
            guard row.bytes("url_cache") == nil else {
                return try omit("The file is a cached URL preview.")
            }
            guard let size = row.integer("media_length") else {
                return try omit("The upload was never completed.")
            }
            guard let path = path(of: id), Files.exists(path) else {
                return try omit("The file is missing from the media store.")
            }
            var file = try FileStream(path)
            guard file.count == size,
                try row.text("sha256").map({ try $0 == Self.digest(of: path) }) ?? true
            else {
                return try omit(
                    "The file does not have the length or the digest that Synapse recorded."
                )
            }
            var owner: UserID = row.id("user_id")
            if !accounts.registered.contains(owner) {
                owner = accounts.mediaOwner
                try archive.addNote(
                    .changed,
                    "A file without an owner now belongs to a locked account.",
                    subject: id
                )
            }
            let fields: JSONValue = [
                "media_id": .string(id), "user_id": .string(owner.raw),
                "content_type": .string(row.text("media_type") ?? "application/octet-stream"),
                "filename": row.string("upload_name"),
                "created_ts": .integer(row.integer("created_ts") ?? 0),
                "quarantined": .bool(!row["quarantined_by"].isEmpty),
            ]
            try archive.addMedia(fields, size: Int(size)) {
                try file.read(min(Int(size), Self.chunkBytes))
            }
        }
    }

    /// Returns nil for an invalid ID, which could lead out of the directory.
    private func path(of id: String) -> String? {
        guard (5...identifierBytesMax).contains(id.utf8.count),
            id.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) })
        else { return nil }
        return
            "\(directory)/local_content/\(id.prefix(2))/\(id.prefix(4).suffix(2))/\(id.dropFirst(4))"
    }

    private static func digest(of path: String) throws -> String {
        var file = try FileStream(path)
        var digest = DigestBuilder()
        let limit = min(file.count, chunkBytes)
        while case let chunk = try file.read(limit), !chunk.isEmpty { digest.update(chunk) }
        return digest.finish().description
    }
}
