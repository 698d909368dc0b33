import ArchiveFormat
import Encryption
import MatrixModel
import Primitives

/// Writes devices with their tokens, one-time keys, queued messages and pushers.
extension AccountItems {
    /// The identity of a device.
    struct Device: Hashable {
        private let user: UserID
        private let id: DeviceID

        init(_ row: Row) { (user, id) = (row.id("user_id"), row.id("device_id")) }
    }

    /// The device of the access token `t`. A token without a device receives its own.
    private static let tokenDevice = "COALESCE(t.device_id, 'IMPORTED' || t.id)"

    /// Returns the devices that were written.
    func writeDevices() throws -> Set<Device> {
        let (access, refresh) = (try accessTokens(), try refreshTokens())
        // A hidden device only reserves the ID of a cross-signing key.
        let query = """
            SELECT user_id, device_id, display_name, key_json AS keys, device_data AS dehydrated
            FROM (SELECT user_id, device_id FROM devices WHERE hidden IS NOT TRUE
                UNION SELECT user_id, device_id FROM refresh_tokens
                UNION SELECT user_id, \(Self.tokenDevice) FROM access_tokens t
                WHERE puppets_user_id IS NULL) known
            LEFT JOIN devices USING (user_id, device_id)
            LEFT JOIN e2e_device_keys_json USING (user_id, device_id)
            LEFT JOIN dehydrated_devices USING (user_id, device_id) ORDER BY 1, 2
            """
        var devices: Set<Device> = []
        try database.forEach(query) { row in
            let device = Device(row)
            var fields: JSONValue = [:]
            fields["access_tokens"] = access[device].map(JSONValue.array)
            fields["refresh_tokens"] = refresh[device].map(JSONValue.array)
            for column in ["keys", "dehydrated"] where row.bytes(column) != nil {
                fields[column] = try parse(column, of: row, for: .device).map { JSONValue($0) }
            }
            if try add(.device, row, text: ["device_id", "display_name"], fields: fields) {
                devices.insert(device)
            }
        }
        // Reports the keys of deleted devices.
        try forEach(.device, of: devices, "SELECT user_id, device_id FROM e2e_device_keys_json") {
            _ in
        }
        return devices
    }

    private func accessTokens() throws -> [Device: [JSONValue]] {
        var tokens: [Device: [JSONValue]] = [:]
        let query = """
            SELECT user_id, \(Self.tokenDevice) AS device_id, token, valid_until_ms, puppets_user_id,
                t.device_id IS NULL AS is_new
            FROM access_tokens t ORDER BY id
            """
        try database.forEach(query) { row in
            guard row.bytes("puppets_user_id") == nil else {
                return try omit(
                    .device,
                    row,
                    "The token lets an administrator act as another user."
                )
            }
            if row.flag("is_new") {
                try archive.addNote(
                    .changed,
                    "A token without a device receives a new device.",
                    subject: row["user_id"]
                )
            }
            tokens[Device(row), default: []].append(token(row, expiries: "valid_until_ms"))
        }
        return tokens
    }

    /// A refresh token stays valid until the client uses one of the tokens that replace it.
    private func refreshTokens() throws -> [Device: [JSONValue]] {
        var tokens: [Device: [JSONValue]] = [:]
        let query = """
            SELECT t.*, n.next_token_id IS NOT NULL OR EXISTS (
                SELECT 1 FROM access_tokens a WHERE a.refresh_token_id = n.id AND a.used) AS is_spent
            FROM refresh_tokens t LEFT JOIN refresh_tokens n ON n.id = t.next_token_id ORDER BY t.id
            """
        try database.forEach(query) { row in
            guard !row.flag("is_spent") else {
                return try omit(.device, row, "The refresh token has been replaced.")
            }
            let token = token(row, expiries: "expiry_ts", "ultimate_session_expiry_ts")
            tokens[Device(row), default: []].append(token)
        }
        return tokens
    }

    private func token(_ row: Row, expiries: String...) -> JSONValue {
        var token: JSONValue = ["sha256": .string(Digest(of: Array(row["token"].utf8)).description)]
        token["expires_ts"] = expiries.compactMap(row.integer).min().map(JSONValue.integer)
        return token
    }

    func writeOneTimeKeys(of devices: Set<Device>) throws {
        let columns = "user_id, device_id, algorithm || ':' || key_id AS key_id, key_json AS key"
        let query = """
            SELECT \(columns), FALSE AS fallback, FALSE AS used, ts_added_ms FROM e2e_one_time_keys_json
            UNION ALL SELECT \(columns), TRUE, used, 0 FROM e2e_fallback_keys_json
            ORDER BY user_id, device_id, ts_added_ms, key_id
            """
        try forEach(.oneTimeKey, of: devices, query) { row in
            let flags: JSONValue = [
                "fallback": .bool(row.flag("fallback")), "used": .bool(row.flag("used")),
            ]
            try add(.oneTimeKey, row, text: ["device_id", "key_id"], json: "key", fields: flags)
        }
    }

    func writeInboxes(of devices: Set<Device>) throws {
        let query = "SELECT * FROM device_inbox ORDER BY user_id, device_id, stream_id"
        try forEach(.toDevice, of: devices, query) { row in
            guard let message = try parse("message_json", of: row, for: .toDevice) else { return }
            var fields: JSONValue = [:]
            for name in ["sender", "type", "content"] {
                fields[name] = message[name].map { JSONValue($0) }
            }
            try add(.toDevice, row, text: ["device_id"], fields: fields)
        }
    }

    func writePushers(of devices: Set<Device>) throws {
        let names = [
            "kind", "app_id", "app_display_name", "device_display_name", "pushkey", "lang",
            "profile_tag",
        ]
        let isActive = "(kind = 'http' AND enabled IS NOT FALSE)"
        let query = """
            SELECT user_name AS user_id, COALESCE(p.device_id, \(Self.tokenDevice)) AS device_id,
                data, \(names.joined(separator: ", "))
            FROM pushers p LEFT JOIN access_tokens t ON t.id = p.access_token WHERE
            """
        try database.forEach("\(query) NOT \(isActive)") { row in
            try omit(.pusher, row, "The pusher is disabled or sends email.")
        }
        try forEach(.pusher, of: devices, "\(query) \(isActive) ORDER BY user_name, p.id") { row in
            guard let data = try parse("data", of: row, for: .pusher) else { return }
            var pusher: JSONValue = ["data": JSONValue(data)]
            for name in names { pusher[name] = .string(row[name]) }
            try add(.pusher, row, text: ["device_id"], fields: ["pusher": pusher])
        }
    }

    /// Calls `body` for the rows that belong to `devices`, and reports the other rows.
    private func forEach(
        _ kind: ArchiveRecordKind,
        of devices: Set<Device>,
        _ query: String,
        _ body: (Row) throws -> Void
    ) throws {
        try database.forEach(query) { row in
            guard devices.contains(Device(row)) else {
                return try omit(kind, row, "The item belongs to no existing device.")
            }
            try body(row)
        }
    }
}
