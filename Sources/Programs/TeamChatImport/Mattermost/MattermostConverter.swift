package import ArchiveFormat
import MatrixModel
import Primitives

/// The converter for a Mattermost bulk export, which is a JSON Lines file and a folder of files.
///
/// - SeeAlso: <https://docs.mattermost.com/onboard/bulk-loading-data.html>
package final class MattermostConverter: Converter {
    let workspace: Workspace
    let export: ExportFiles
    /// The key of the previous post. The export has no IDs.
    var lastKey: Int64 = 0

    private var teams: [ByteString: Channel] = [:]
    private var channels: [[ByteString]: Channel] = [:]
    private var directChats: [Set<UserID>: Channel] = [:]
    private var recoveredChats: [Set<UserID>: Channel] = [:]

    private init(_ workspace: Workspace, _ export: ExportFiles) {
        (self.workspace, self.export) = (workspace, export)
    }

    package static func convert(
        _ options: MattermostOptions,
        for target: ConversionTarget,
        to output: Int32
    ) throws {
        let export = try ExportFiles(options.from, expected: "import.jsonl") {
            $0.hasSuffix(".jsonl") || $0 == "export.json"
        }
        let workspace = try Workspace(
            source: "mattermost",
            userMap: options.userMap,
            target: target,
            output: output
        )
        let converter = MattermostConverter(workspace, export)
        try converter.readDefinitions()
        try converter.readContents()
        try workspace.write { export[$0] }
    }

    /// Reads the teams, channels and users first, so that the order of the lines does not matter.
    private func readDefinitions() throws {
        let file = export.main
        var users: [SourceUser] = []
        var version: Int64?
        try file.forEachLine { bytes, number in
            // Most lines are posts, which need not be parsed twice.
            if bytes.starts(with: #"{"type":"post""#.utf8) { return }
            let place = "\(file.name), line \(number)"
            let (type, record) = try Self.unwrap(
                ExportJSON.parse(bytes, of: file, line: number, notes: nil),
                at: place
            )
            switch type {
            case "version": version = record.integer
            case "team":
                let team = team(named: record[text: "name"])
                team.name = record[text: "display_name"] ?? team.name
                team.topics = [record[text: "description"]]
                team.isOpen = record[text: "type"] == "O" && record[flag: "allow_open_invite"]
            case "channel": try addChannel(record)
            case "user", "bot": users.append(try Self.user(record, isBot: type == "bot", at: place))
            default: break
            }
        }
        guard version == 1 else {
            throw ArchiveFailure(
                damaged: "\(file.name), line 1",
                "expected a bulk export of version 1"
            )
        }
        try workspace.users.add(users)
        if !channels.values.contains(where: \.isArchived) {
            try workspace.archive.addNote(
                .notice,
                "The export has no archived channels. Mattermost exports them only with --include-archived-channels."
            )
        }
    }

    private func readContents() throws {
        let file = export.main
        try file.forEachLine { bytes, number in
            let place = "\(file.name), line \(number)"
            let line = try ExportJSON.parse(bytes, of: file, line: number, notes: workspace.archive)
            let (type, record) = try Self.unwrap(line, at: place)
            switch type {
            case "version", "team", "channel", "bot": break
            case "user": try addMemberships(of: record)
            case "post":
                try addThread(
                    record,
                    at: place,
                    to: channel(record[text: "channel"], team: record[text: "team"])
                )
            case "direct_channel":
                let names =
                    record[texts: "members"]
                    + record[list: "participants"].compactMap { $0[text: "username"] }
                let chat = chat(of: try resolve(names), at: place, in: &directChats)
                if let header = record[text: "header"] { chat.topics = [header] }
            case "direct_post":
                try addThread(record, at: place, to: chat(ofThread: record, at: place))
            case "role", "scheme", "emoji":
                try workspace.archive.addNote(
                    .omitted,
                    "Roles, permission schemes and custom emoji are not imported.",
                    subject: place
                )
            default:
                try workspace.archive.addNote(
                    .omitted,
                    "The line has an unknown type.",
                    subject: place
                )
            }
        }
    }

    private static func unwrap(_ line: JSONView, at place: String) throws -> (String, JSONView) {
        guard let type = line[text: "type"], let record = line[type] else {
            throw ArchiveFailure(damaged: place, "expected a type and a field with that name")
        }
        return (type, record)
    }

    // MARK: Users

    private static func user(_ record: JSONView, isBot: Bool, at place: String) throws -> SourceUser
    {
        guard let name = record[text: "username"] else {
            throw ArchiveFailure(damaged: place, "the user name is missing")
        }
        // Older versions export a bot as a user with this address.
        let isBot =
            isBot || record[text: "email"] == name + "@localhost" && !record.hasRole("system_admin")
        let fullName = [record[text: "first_name"], record[text: "last_name"]].compactMap { $0 }
            .joined(separator: " ")
        let isGuest =
            record.hasRole("system_guest")
            || record[list: "teams"].contains { $0.hasRole("team_guest") }
        return SourceUser(
            key: name,
            name: name,
            displayName: fullName.isEmpty
                ? record[text: "nickname"] ?? record[text: "display_name"] : fullName,
            email: record[text: "email"],
            kind: isBot ? .other : isGuest ? .external : .staff,
            isActive: !isBot && record[number: "delete_at"] == 0,
            isAdmin: record.hasRole("system_admin")
        )
    }

    private func addMemberships(of record: JSONView) throws {
        let user = try workspace.users.resolve(record[text: "username"] ?? "")
        for membership in record[list: "teams"] {
            let (name, isAdmin) = (
                membership[text: "name"]?.singleLine, membership.hasRole("team_admin")
            )
            team(named: name).members.insert(user)
            if isAdmin { team(named: name).admins.insert(user) }
            for entry in membership[list: "channels"] {
                let channel = try channel(entry[text: "name"], team: name)
                channel.members.insert(user)
                channel.admitsAuthors = false
                if isAdmin || entry.hasRole("channel_admin") { channel.admins.insert(user) }
            }
        }
    }

    private func resolve(_ names: [String]) throws -> Set<UserID> {
        Set(try names.map { try workspace.users.resolve($0) })
    }

    // MARK: Channels

    private func team(named name: String?) -> Channel {
        let key = ByteString(name ?? "unknown")
        if let team = teams[key] { return team }
        let team = workspace.addChannel(.team, label: key.raw)
        (team.name, teams[key]) = (key.raw, team)
        return team
    }

    private func addChannel(_ record: JSONView) throws {
        let key = [record[text: "team"], record[text: "name"]].map { ByteString($0 ?? "unknown") }
        let type = channels[key] == nil ? record[text: "type"] : nil
        let channel = channels[key] ?? workspace.addChannel(.channel, label: "\(key[0])/\(key[1])")
        channels[key] = channel
        channel.team = team(named: key[0].raw)
        channel.name = record[text: "display_name"] ?? key[1].raw
        channel.topics = [record[text: "header"], record[text: "purpose"]]
        (channel.isOpen, channel.isArchived) = (type == "O", record[number: "deleted_at"] != 0)
        if type != "O", type != "P" { try workspace.noteUnclearPrivacy(of: channel) }
    }

    private func channel(_ name: String?, team teamName: String?) throws -> Channel {
        let key = [teamName, name].map { ByteString($0 ?? "unknown") }
        let channel =
            try channels[key]
            ?? workspace.addUnlistedChannel(named: key[1].raw, in: team(named: teamName))
        channels[key] = channel
        return channel
    }

    /// Returns the chat of exactly those users who are known to have had access to a thread.
    ///
    /// Some versions of Mattermost omit the members, or replace a deactivated member with the other.
    private func chat(ofThread record: JSONView, at place: String) throws -> Channel {
        let listed = try resolve(record[texts: "channel_members"])
        let posts = [record] + record[list: "replies"]
        let actions = posts + posts.flatMap { $0[list: "reactions"] }
        let members = try listed.union(resolve(actions.compactMap { $0[text: "user"] }))
        if members != listed {
            try workspace.archive.addNote(
                .changed,
                "The members of a direct message were incomplete, so its authors were added.",
                subject: place
            )
        }
        guard listed.isEmpty else { return chat(of: members, at: place, in: &directChats) }
        let chat = chat(of: members, at: place, in: &recoveredChats)
        chat.name = "Messages with unknown recipients"
        return chat
    }

    private func chat(
        of members: Set<UserID>,
        at place: String,
        in chats: inout [Set<UserID>: Channel]
    ) -> Channel {
        let chat = chats[members] ?? workspace.addChannel(.direct, label: place)
        (chat.members, chats[members]) = (members, chat)
        return chat
    }
}

extension JSONView {
    fileprivate func hasRole(_ role: Substring) -> Bool {
        (self[text: "roles"] ?? "").split(separator: " ").contains { $0 == role }
    }
}
