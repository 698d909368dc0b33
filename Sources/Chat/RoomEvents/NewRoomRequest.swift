package import Configuration
package import MatrixModel
package import MatrixRules
package import Primitives

/// The parsed and validated body of a `createRoom` request.
package struct NewRoomRequest: Sendable {
    package var version: RoomVersion
    /// Whether the client chose the version.
    let namesVersion: Bool
    package var preset: RoomPreset
    package var isPublished: Bool
    package var isDirect: Bool
    package var alias: RoomAlias?
    package var name: String?
    package var topic: String?
    package var invitees: [UserID]
    package var initialState: [InitialState]
    /// The content of the create event, without the keys that the server sets.
    package var creationContent: [JSONValue.Member]
    package var additionalCreators: [UserID]
    /// The power levels that replace those of the preset.
    package var powerLevels: [UInt8]?
    /// The overrides that are applied to `powerLevels` or to the preset's power levels.
    var powerLevelOverride: JSONView?

    /// One state event of the request's `initial_state`.
    package struct InitialState: Sendable {
        package var type: ByteString
        package var stateKey: ByteString
        /// The content as canonical JSON.
        package var content: [UInt8]

        package init(type: ByteString, stateKey: ByteString, content: [UInt8]) {
            self.type = type
            self.stateKey = stateKey
            self.content = content
        }
    }

    package init(
        _ body: JSONView,
        defaultVersion: RoomVersion,
        server: String,
        limits: Configuration.Limits
    ) throws(MatrixError) {
        let named = try Self.version(try body.text("room_version"))
        version = named ?? defaultVersion
        namesVersion = named != nil
        switch try body.text("visibility") ?? "private" {
        case "public": isPublished = true
        case "private": isPublished = false
        default: throw .invalidParam("visibility must be public or private")
        }
        preset = RoomPreset(isPublic: isPublished)
        if let word = try body.text("preset") {
            guard let known = RoomPreset(rawValue: word) else {
                throw .invalidParam("Unknown room preset")
            }
            preset = known
        }
        isDirect = try body.flag("is_direct") ?? false
        name = try body.text("name")
        topic = try body.text("topic")
        alias = try Self.alias(try body.text("room_alias_name"), on: server)
        invitees = try Self.invitees(body, max: limits.invitesPerCreateRoom)
        initialState = try Self.initialState(
            body,
            max: limits.initialStateEvents,
            alias: alias,
            in: version
        )
        // Later events depend on the power levels, so they are sent as the third event.
        powerLevels = initialState.last { $0.type == "m.room.power_levels" }?.content
        initialState.removeAll { $0.type == "m.room.power_levels" }
        powerLevelOverride = try body.object("power_level_content_override")
        creationContent = []
        additionalCreators = []
        guard let creation = try body.object("creation_content") else { return }
        try EventContent.check(creation, of: "m.room.create")
        try MatrixError.checkKey(creation["type"]?.string ?? "", "The room type")
        for member in creation.members {
            switch member.key {
            case "creator", "room_version": break
            case "additional_creators" where version.creatorsAreAboveLevels:
                additionalCreators = try Self.additionalCreators(in: creation)
            default: creationContent.append(.init(member.key, JSONValue(member.value)))
            }
        }
    }

    /// The maximum length of `additional_creators`. Every power level check consults this list.
    static let additionalCreatorLimit = 100

    /// Parses `additional_creators` of a create event's content or of an upgrade request.
    package static func additionalCreators(in object: JSONView) throws(MatrixError) -> [UserID] {
        let names = try object.texts("additional_creators") ?? []
        guard names.count <= additionalCreatorLimit else {
            throw .invalidParam(
                "additional_creators may contain at most \(additionalCreatorLimit) entries"
            )
        }
        return try users(names)
    }

    private static func version(_ text: String?) throws(MatrixError) -> RoomVersion? {
        guard let text else { return nil }
        guard let version = RoomVersion(rawValue: text), version.isCreatable else {
            throw MatrixError(
                .unsupportedRoomVersion,
                "This server does not support the requested room version"
            )
        }
        return version
    }

    private static func alias(
        _ localpart: String?,
        on server: String
    ) throws(MatrixError) -> RoomAlias? {
        guard let localpart else { return nil }
        guard let alias = RoomAlias(localpart: localpart, on: ServerName(trusted: server)) else {
            throw .invalidParam("room_alias_name does not form a valid room alias")
        }
        return alias
    }

    private static func invitees(_ body: JSONView, max: Int) throws(MatrixError) -> [UserID] {
        if let others = try body.list("invite_3pid"), !others.isEmpty {
            throw .invalidParam(
                "This server does not support third-party invites. Invite users by user ID."
            )
        }
        var seen: Set<UserID> = []
        let names = try users(try body.texts("invite") ?? [])
            .filter { seen.insert($0).inserted }
        guard names.count <= max else {
            throw .invalidParam("invite may contain at most \(max) users")
        }
        return names
    }

    private static func users(_ texts: [String]) throws(MatrixError) -> [UserID] {
        var users: [UserID] = []
        for text in texts {
            guard let user = UserID(text) else { throw .invalidParam("Invalid user ID") }
            users.append(user)
        }
        return users
    }

    private static func initialState(
        _ body: JSONView,
        max: Int,
        alias: RoomAlias?,
        in version: RoomVersion
    ) throws(MatrixError) -> [InitialState] {
        let list = try body.list("initial_state") ?? []
        guard list.count <= max else {
            throw .invalidParam("initial_state may contain at most \(max) events")
        }
        var states: [InitialState] = []
        for entry in list {
            guard entry.isObject else {
                throw .badJSON("initial_state must contain only JSON objects")
            }
            let type = ByteString(try entry.requiredText("type"))
            let stateKey = ByteString(try entry.text("state_key") ?? "")
            try MatrixError.checkKey(type.raw, "type")
            try MatrixError.checkKey(stateKey.raw, "state_key")
            let content = try entry.requiredObject("content")
            switch type {
            case "m.room.create", "m.room.member", "m.room.redaction":
                // The request has separate fields for these events, which have their own
                // validation.
                throw MatrixError(.invalidRoomState, "initial_state must not contain \(type)")
            case "m.room.third_party_invite":
                throw MatrixError(
                    .invalidRoomState,
                    "This server does not support third-party invites"
                )
            case "m.room.power_levels" where !stateKey.isEmpty:
                throw MatrixError(
                    .invalidRoomState,
                    "The state key of m.room.power_levels must be empty"
                )
            case "m.room.canonical_alias" where stateKey.isEmpty:
                try checkAliases(content, alias)
            default: break
            }
            try EventContent.check(content, of: type)
            states.append(
                InitialState(
                    type: type,
                    stateKey: stateKey,
                    content: try content.canonicalContent(strict: version.enforcesCanonicalJSON)
                )
            )
        }
        return states
    }

    /// Checks a canonical alias event. The only alias that can point to a new room is the one
    /// created with it.
    private static func checkAliases(
        _ content: JSONView,
        _ known: RoomAlias?
    ) throws(MatrixError) {
        var aliases = try content.texts("alt_aliases") ?? []
        if let alias = try content.text("alias"), !alias.isEmpty { aliases.append(alias) }
        guard aliases.allSatisfy({ known != nil && RoomAlias($0) == known }) else {
            throw MatrixError(.badAlias, "The room alias does not point to this room")
        }
    }
}
