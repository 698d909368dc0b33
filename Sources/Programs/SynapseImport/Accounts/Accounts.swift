import ArchiveFormat
import Configuration
import MatrixModel
import Platform
import Primitives

/// Synapse's users, and the other senders and owners that need an account in Warbler.
struct Accounts {
    private static let bcryptCosts = 4...15

    /// The users in Synapse's table `users`.
    private(set) var registered: Set<UserID> = []
    /// The locked account that receives the files without an owner.
    private(set) var mediaOwner: UserID

    private let source: Source
    private var unregistered: Set<UserID> = []
    /// The single sign-on links from `--identities`.
    private var mapped: [UserID: [JSONValue]] = [:]

    /// Throws if there are remote users who may not be detached, or if `--identities` is invalid.
    init(_ source: Source, options: SynapseOptions) throws {
        self.source = source
        mediaOwner = UserID(trusted: "@imported-files:\(source.serverName)")
        let database = source.database
        try database.forEach("SELECT name FROM users") { registered.insert($0.id("name")) }
        let isImported = "room_id IN (\(Rooms.importable))"
        try database.forEach("SELECT DISTINCT sender FROM events WHERE \(isImported)") { row in
            if let user = UserID(row["sender"]), !registered.contains(user) {
                unregistered.insert(user)
            }
        }
        var participants = unregistered
        try database.forEach(
            "SELECT state_key FROM current_state_events WHERE membership = 'invite' AND \(isImported)"
        ) { participants.insert($0.id("state_key")) }
        let remote = participants.filter { !source.isLocal($0) }
        if let example = remote.min(), !options.detachRemoteUsers {
            throw ArchiveFailure(
                "The rooms contain remote users (\(remote.count), such as \(example)), but Warbler does not "
                    + "federate. Add --detach-remote-users to keep their messages and remove them from the rooms."
            )
        }
        let taken = Set(registered.union(unregistered).map(\.lowercased))
        while taken.contains(mediaOwner) {
            mediaOwner = UserID(trusted: "@\(mediaOwner.localpart)_:\(source.serverName)")
        }
        let hasNoOwner = "NOT EXISTS (SELECT 1 FROM users WHERE name = user_id)"
        if try database.count("\(MediaStore.uploads) AND \(hasNoOwner)") > 0 {
            unregistered.insert(mediaOwner)
        }
        if let path = options.identities { try readIdentities(from: path) }
    }

    private mutating func readIdentities(from path: String) throws {
        var seen: Set<JSONValue> = []
        for record in CSVReader.records(in: try readText(path, mebibytesMax: 32), limit: .max)
        where record.fields != ["user_id", "provider", "subject"] {
            let place = "\(path), line \(record.line)"
            guard let fields = record.fields, fields.count == 3, !fields.contains("") else {
                throw ArchiveFailure(
                    "\(place): Give the three values user_id, provider and subject."
                )
            }
            guard let user = UserID(fields[0]), registered.contains(user) else {
                throw ArchiveFailure("\(place): Synapse has no such user. Give the full user ID.")
            }
            let identity: JSONValue = [
                "provider": .string(fields[1]), "subject": .string(fields[2]),
            ]
            guard seen.insert(identity).inserted else {
                throw ArchiveFailure(
                    "\(place): An earlier line has the same subject. Remove one of them."
                )
            }
            mapped[user, default: []].append(identity)
        }
    }

    func write(to archive: ArchiveWriter) throws {
        let identities = try identities(reportingTo: archive)
        let addresses = try emailAddresses(reportingTo: archive)
        let query = """
            SELECT u.*, p.displayname, p.avatar_url, p.fields, v.expiration_ts_ms FROM users u
            LEFT JOIN profiles p ON p.full_user_id = u.name
            LEFT JOIN account_validity v ON v.user_id = u.name ORDER BY u.name
            """
        try source.database.forEach(query) { row in
            let user: UserID = row.id("name")
            let restriction = restriction(of: row)
            if let restriction {
                try archive.addNote(
                    .changed,
                    "The account of \(restriction) is locked.",
                    subject: user.raw
                )
            }
            let isPerson = !row.flag("is_guest") && !["bot", "support"].contains(row["user_type"])
            let kind = row["appservice_id"].isEmpty ? (isPerson ? "staff" : "other") : "bridged"
            let seconds = UInt32(clamping: row.integer("creation_ts") ?? 0)
            var fields: JSONValue = [
                "user_id": .string(user.raw), "kind": .string(kind),
                "created_ts": .integer(min(Int64(seconds) * 1_000, source.nowMilliseconds)),
                "locked": .bool(row.flag("locked") || restriction != nil),
            ]
            for flag in ["suspended", "deactivated", "admin"] {
                fields[flag] = .bool(row.flag(flag))
            }
            fields["profile"] = try profile(of: row, reportingTo: archive)
            let password = try password(of: row, reportingTo: archive)
            fields["password"] = password
            fields["identities"] = identities[user].map(JSONValue.array)
            // The identity provider may have disabled this user, and an emailed link would bypass it.
            if password != .none || identities[user] != nil {
                fields["email"] = addresses[user]
            } else if addresses[user] != nil {
                try archive.addNote(
                    .omitted,
                    "The email address belongs to a user without a password or a sign-on link.",
                    subject: user.raw
                )
            }
            try archive.add(.account, fields)
        }
        for user in unregistered.sorted() {
            var fields: JSONValue = [
                "user_id": .string(user.raw), "kind": "other", "created_ts": 0,
            ]
            var reason = "A user ID that has events or files but no account cannot sign in."
            if !source.isLocal(user) {
                fields["deactivated"] = true
                reason = "A remote user is detached, and receives no further messages."
            } else if user == mediaOwner {
                fields["locked"] = true
            } else {
                // Synapse stores no account for the sender of an application service.
                fields["kind"] = "bridged"
            }
            try archive.add(.account, fields)
            try archive.addNote(.changed, reason, subject: user.raw)
        }
    }

    /// Describes a user whom Synapse restricts in a way that Warbler cannot.
    private func restriction(of user: Row) -> String? {
        if user.flag("is_guest") { return "a guest" }
        if user.flag("shadow_banned") { return "a shadow-banned user" }
        if user.bytes("approved") != nil, !user.flag("approved") { return "an unapproved user" }
        let hasExpired = user.integer("expiration_ts_ms") ?? .max <= source.nowMilliseconds
        return hasExpired && source.configuration["account_validity", "enabled"]?.isOn == true
            ? "a user whose validity period has ended" : nil
    }

    private func profile(of user: Row, reportingTo archive: ArchiveWriter) throws -> JSONValue {
        let custom = user.json("fields")
        if custom == nil, user.bytes("fields") != nil {
            try archive.addNote(
                .omitted,
                "The custom profile fields are not valid JSON.",
                subject: user["name"]
            )
        }
        var profile = custom.map { JSONValue($0) } ?? [:]
        for field in ["displayname", "avatar_url"] {
            profile[field] = user.text(field).map(JSONValue.string)
        }
        return profile
    }

    private func password(of user: Row, reportingTo archive: ArchiveWriter) throws -> JSONValue? {
        let (hash, configuration) = (user["password_hash"], source.configuration)
        guard !hash.isEmpty else { return .none }
        let reason: String
        if ["enabled", "localdb_enabled"].contains(where: {
            configuration["password_config", $0]?.isOn == false
        }) {
            reason = "Synapse does not accept the stored password for logins."
        } else if hash.hasPrefix("$2"), Self.bcryptCosts ~= Int(hash.prefix(6).suffix(2)) ?? 0 {
            var password: JSONValue = ["bcrypt": .string(hash)]
            password["pepper"] = configuration["password_config", "pepper"]?.string.map(
                JSONValue.string
            )
            return password
        } else {
            reason = "The password hash is not bcrypt with a cost of at most 15."
        }
        try archive.addNote(.omitted, reason, subject: user["name"])
        return .none
    }

    private func identities(reportingTo archive: ArchiveWriter) throws -> [UserID: [JSONValue]] {
        var identities = mapped
        try source.database.forEach("SELECT * FROM user_external_ids") { row in
            let user: UserID = row.id("user_id")
            let subject = "\(user) \(row["auth_provider"])"
            if mapped[user] != nil {
                try archive.addNote(
                    .changed,
                    "The file in --identities replaces the single sign-on link.",
                    subject: subject
                )
            } else if let provider = source.configuration.providerID(for: row["auth_provider"]) {
                identities[user, default: []].append([
                    "provider": .string(provider), "subject": row.string("external_id"),
                ])
            } else {
                try archive.addNote(
                    .omitted,
                    "The single sign-on link is not the `sub` of a current OIDC provider. See --identities.",
                    subject: subject
                )
            }
        }
        return identities
    }

    private func emailAddresses(reportingTo archive: ArchiveWriter) throws -> [UserID: JSONValue] {
        var addresses: [UserID: JSONValue] = [:]
        try source.database.forEach("SELECT * FROM user_threepids ORDER BY added_at DESC, address")
        { row in
            let user: UserID = row.id("user_id")
            if row["medium"] == "email", !addresses.keys.contains(user) {
                addresses[user] = row.string("address")
            } else {
                try archive.addNote(
                    .omitted,
                    "An account keeps only its newest email address, and no phone number.",
                    subject: user.raw
                )
            }
        }
        return addresses
    }
}
