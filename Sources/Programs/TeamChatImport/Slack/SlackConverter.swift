package import ArchiveFormat
import MatrixModel
import MessageText
import Primitives

/// The converter for the export of a Slack workspace.
///
/// An export has lists of users and conversations, and a folder for each conversation with one JSON
/// file for each day.
///
/// - SeeAlso: <https://slack.com/help/articles/220556107>
package struct SlackConverter: Converter {
    private static let lists = ["channels.json", "groups.json", "mpims.json", "dms.json"]

    let workspace: Workspace
    let files: SlackFiles
    /// The mentions of channels by Slack ID. They reveal only the names of public channels.
    private(set) var channelLinks: [ByteString: SlackText] = [:]
    /// The IDs of the pinned messages and files that the list of channels names.
    private(set) var pins: [RoomID: Set<String>] = [:]

    private let team: Channel
    /// `String` keys also match the folder names that macOS has decomposed.
    private var folders: [String: [Channel]] = [:]

    package static func convert(
        _ options: SlackOptions,
        for target: ConversionTarget,
        to output: Int32
    ) throws {
        let export = try ExportFiles(options.from, expected: "users.json") { $0 == "users.json" }
        let workspace = try Workspace(
            source: "slack",
            userMap: options.userMap,
            target: target,
            output: output
        )
        let files = try SlackFiles(options, archive: workspace.archive)
        let team = workspace.addChannel(.team, label: options.spaceName)
        (team.name, team.isOpen) = (options.spaceName, true)
        var converter = SlackConverter(workspace: workspace, files: files, team: team)
        try converter.read(export)
        try files.finishDownloads()
        try workspace.write(locate: files.locate)
    }

    private mutating func read(_ export: ExportFiles) throws {
        try addUsers(records(in: export["users.json"]))
        for list in Self.lists {
            for record in try records(in: export[list]) { try addConversation(record, list: list) }
        }
        if export["groups.json"] == nil, export["dms.json"] == nil {
            try workspace.archive.addNote(
                .notice,
                "The export has only public channels. Private channels and direct messages are missing."
            )
        }
        var days: [(folder: String, file: ExportFile)] = []
        for (path, file) in export.all {
            if path.count == 3, path[0] == "__uploads" {
                files.bundled[ByteString(path[1])] = file
            } else if path.count == 2, path[1].hasSuffix(".json"), path[1].first?.isNumber == true {
                days.append((path[0], file))
            } else if path.count != 1 || !(Self.lists + ["users.json"]).contains(path[0]) {
                try workspace.archive.addNote(
                    .omitted,
                    "The converter does not read this file of the export.",
                    subject: file.name
                )
            }
        }
        for (folder, file) in days {
            let channel = try channel(ofFolder: folder)
            for (number, message) in zip(1..., try records(in: file)) {
                try addMessage(message, at: "\(file.name), message \(number)", to: channel)
            }
        }
    }

    private func records(in file: ExportFile?) throws -> [JSONView] {
        guard let file else { return [] }
        let list = try ExportJSON.parse(file.read(), of: file, notes: workspace.archive)
        guard list.isArray || list.isNull else {
            throw ArchiveFailure(damaged: "\(file.name), line 1", "expected a JSON array")
        }
        return Array(list.elements)
    }

    private func addUsers(_ records: [JSONView]) throws {
        let homeTeam = records.first { $0[flag: "is_primary_owner"] }?[text: "team_id"]
        let users = try zip(1..., records).map { number, record in
            guard let key = record[text: "id"] else {
                throw ArchiveFailure(damaged: "users.json, user \(number)", "the ID is missing")
            }
            let profile = record["profile"]
            let isBot = record[flag: "is_bot"] || key == "USLACKBOT"
            // Slack Connect adds the users of other organisations.
            let isForeign =
                record[flag: "is_stranger"]
                || homeTeam != nil && record[text: "team_id"] ?? homeTeam != homeTeam
            let isGuest =
                isForeign || record[flag: "is_restricted"] || record[flag: "is_ultra_restricted"]
            return SourceUser(
                key: key,
                name: record[text: "name"] ?? key,
                displayName: profile?[text: "real_name"] ?? record[text: "real_name"],
                email: profile?[text: "email"],
                kind: isBot ? .other : isGuest ? .external : .staff,
                isActive: !isBot && !record[flag: "deleted"],
                isAdmin: !isGuest && (record[flag: "is_admin"] || record[flag: "is_owner"]),
                expirySeconds: profile?["guest_expiration_ts"]?.integer.flatMap {
                    $0 > 0 ? $0 : nil
                }
            )
        }
        try workspace.users.add(users)
        team.members = Set(workspace.users.all)
    }

    private mutating func addConversation(_ record: JSONView, list: String) throws {
        let id = record[text: "id"] ?? ""
        let name = record[text: "name"] ?? id
        let isDirect =
            list == "dms.json" || list == "mpims.json" || record[flag: "is_im"]
            || record[flag: "is_mpim"]
        let channel = workspace.addChannel(isDirect ? .direct : .channel, label: name)
        for folder in Set([name, id]) { folders[folder, default: []].append(channel) }
        channel.members = Set(try record[texts: "members"].map { try workspace.users.resolve($0) })
        channel.startMicroseconds = Self.microseconds(record["created"]) ?? .max
        pins[channel.roomID] = Set(record[list: "pins"].compactMap { $0[text: "id"] })
        channelLinks[ByteString(id)] = SlackText(literal: "#private-channel")
        channel.admitsAuthors = isDirect && channel.members.isEmpty
        if isDirect { return }

        (channel.name, channel.team, channel.isArchived) = (name, team, record[flag: "is_archived"])
        channel.isOpen =
            list == "channels.json" && (record["is_private"].map { $0.bool == false } ?? true)
        if let creator = record[text: "creator"].flatMap(workspace.users.find) {
            channel.admins = [creator]
        }
        channel.topics = try [record["topic"], record["purpose"]].compactMap { $0?[text: "value"] }
            .map {
                let message: JSONValue = ["text": .string($0.prefix(bytes: 4_096))]
                let plain = try text(of: ExportJSON.view(of: message)).text.plain
                return String(decoding: plain, as: UTF8.self)
            }
        if channel.isOpen {
            let url = "https://matrix.to/#/\(channel.roomID)?via=\(workspace.server)"
            channelLinks[ByteString(id)] = SlackText(mention: "#" + channel.label, url: url)
        }
    }

    private mutating func channel(ofFolder name: String) throws -> Channel {
        // The messages in a folder that several channels share can belong to a private one.
        if let channels = folders[name], channels.count == 1 { return channels[0] }
        let channel = try workspace.addUnlistedChannel(named: name, in: team)
        folders[name] = [channel]
        return channel
    }

    /// Parses a time such as `1700000000.000100`. It is also the ID of a message, so it must not be
    /// rounded to a floating-point number.
    static func microseconds(_ value: JSONView?) -> Int64? {
        guard let text = value?.stringBytes ?? value?.rawBytes else { return nil }
        let seconds = text.prefix { $0 != UInt8(ascii: ".") }
        let fraction = text.dropFirst(seconds.count + 1)
        guard fraction.count <= 6 else { return nil }
        let digits =
            Array(seconds) + fraction + repeatElement(UInt8(ascii: "0"), count: 6 - fraction.count)
        return Int64(String(decoding: digits, as: UTF8.self)).flatMap { $0 > 0 ? $0 : nil }
    }
}
