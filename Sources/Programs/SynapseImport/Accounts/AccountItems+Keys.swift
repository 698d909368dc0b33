import ArchiveFormat
import MatrixModel
import Primitives

/// Writes cross-signing keys and key backups.
extension AccountItems {
    func writeCrossSigning() throws {
        let keys = "SELECT * FROM e2e_cross_signing_keys ORDER BY user_id, stream_id DESC"
        try database.forEachGroup(keys, by: "user_id") { rows in
            var fields: JSONValue = [:]
            var seen: Set<String> = []
            for row in rows {
                if !seen.insert(row["keytype"]).inserted {
                    try omit(.crossSigning, row, "The cross-signing key has been replaced.")
                } else if let key = try parse("keydata", of: row, for: .crossSigning) {
                    fields[row["keytype"] + "_key"] = JSONValue(key)
                }
            }
            try add(.crossSigning, rows[0], fields: fields)
        }
        let signatures = """
            SELECT *, target_device_id AS target_id FROM e2e_cross_signing_signatures ORDER BY user_id
            """
        try database.forEach(signatures) { row in
            guard accounts.registered.contains(row.id("target_user_id")) else {
                return try omit(.signature, row, "The signed key belongs to a remote user.")
            }
            try add(.signature, row, text: ["key_id", "target_user_id", "target_id", "signature"])
        }
    }

    func writeKeyBackups() throws {
        let obsolete = "The key backup has been deleted, or replaced by a newer version."
        var current: [UserID: Int64] = [:]
        let versions = "SELECT * FROM e2e_room_keys_versions ORDER BY user_id, version DESC"
        try database.forEach(versions) { row in
            let user: UserID = row.id("user_id")
            if row.flag("deleted") || current[user] != nil {
                try omit(.keyBackup, row, obsolete)
            } else if try add(.keyBackup, row, text: ["version", "algorithm"], json: "auth_data") {
                current[user] = row.integer("version")
            }
        }
        var omitted: [UserID: Int] = [:]
        try database.forEach("SELECT * FROM e2e_room_keys ORDER BY user_id") { row in
            let user: UserID = row.id("user_id")
            guard current[user] == row.integer("version") else {
                return omitted[user, default: 0] += 1
            }
            guard let data = try parse("session_data", of: row, for: .roomKey) else { return }
            var key: JSONValue = [
                "is_verified": .bool(row.flag("is_verified")), "session_data": JSONValue(data),
            ]
            for name in ["first_message_index", "forwarded_count"] {
                key[name] = .integer(row.integer(name) ?? 0)
            }
            try add(.roomKey, row, text: ["room_id", "session_id"], fields: ["key": key])
        }
        for (user, count) in omitted.sorted(by: <) {
            try archive.addNote(.omitted, obsolete, subject: "\(user) room_key", count: count)
        }
    }
}
