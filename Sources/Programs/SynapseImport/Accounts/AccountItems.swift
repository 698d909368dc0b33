import ArchiveFormat
import MatrixModel
import Primitives

/// The writer of the archive's account items: devices, encryption keys and settings.
struct AccountItems {
    let database: any Database
    let accounts: Accounts
    let archive: ArchiveWriter

    func write() throws {
        let devices = try writeDevices()
        try writeOneTimeKeys(of: devices)
        try writeCrossSigning()
        try writeKeyBackups()
        try writeInboxes(of: devices)
        try writeAccountData()
        try writePushRules()
        try writePushers(of: devices)
        try writeFilters()
        try writeForgottenRooms()
    }

    /// Adds an item of the row's `user_id`, or a note if an archive cannot contain the item.
    ///
    /// - Parameter text: The columns that become string fields of the same name.
    /// - Parameter json: A column whose JSON becomes a field of the same name.
    /// - Parameter fields: Further fields.
    /// - Returns: Whether the item was added.
    @discardableResult
    func add(
        _ kind: ArchiveRecordKind,
        _ row: Row,
        text: [String] = [],
        json: String? = nil,
        fields: JSONValue = [:]
    ) throws -> Bool {
        var members = (fields.members ?? []).map { ($0.key, $0.value.serialized()) }
        for column in ["user_id"] + text where row.bytes(column) != nil {
            members.append((column, row.string(column).serialized()))
        }
        if let json {
            guard let value = try parse(json, of: row, for: kind) else { return false }
            members.append((json, Array(value.rawBytes)))
        }
        let namesBytesMax = 1_024
        if !accounts.registered.contains(row.id("user_id")) {
            try omit(kind, row, "The item belongs to no local account.")
        } else if members.reduce(namesBytesMax, { $0 + $1.1.count }) > ArchiveRecord.bytesMax {
            try omit(kind, row, "The item is larger than 2 MiB.")
        } else {
            try archive.add(kind) { writer in
                for (name, value) in members {
                    writer.key(name)
                    writer.raw(value)
                }
            }
            return true
        }
        return false
    }

    func omit(_ kind: ArchiveRecordKind, _ row: Row, _ reason: String) throws {
        try archive.addNote(.omitted, reason, subject: "\(row["user_id"]) \(kind.rawValue)")
    }

    /// Returns the JSON of a column, or adds a note and returns nil.
    func parse(_ column: String, of row: Row, for kind: ArchiveRecordKind) throws -> JSONView? {
        if let value = row.json(column), !value.isNull { return value }
        try omit(kind, row, "The item contains JSON that is invalid or nested too deeply.")
        return nil
    }
}
