import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries
import RoomEvents

/// The events of the room that replaces an upgraded room.
///
/// `Specs/Reference/MatrixBehaviour.md#room-upgrades` lists what an upgrade moves.
struct RoomUpgradePlan: Sendable {
    static let tombstone: ByteString = "m.room.tombstone"
    /// The types whose event with the empty state key is copied.
    private static let singleTypes: [ByteString] = [
        "m.room.history_visibility", "m.room.guest_access", "m.room.server_acl", "m.room.name",
        "m.room.topic", "m.room.avatar", "m.room.canonical_alias", "m.room.policy",
        "m.room.retention",
    ]
    /// The types whose events are copied for every state key.
    private static let keyedTypes: Set<ByteString> = [
        "m.space.parent", "m.space.child", "m.room.image_pack", "m.rtc.slot",
        "m.policy.rule.user", "m.policy.rule.room", "m.policy.rule.server",
    ]
    /// The types that a plan reads from the old room.
    static let types = keyedTypes.union(singleTypes)
        .union(["m.room.encryption", "m.room.join_rules", "m.room.power_levels"])
    /// The level for `m.room.tombstone` in a room whose creators outrank all levels.
    private static let creatorOnlyLevel: Int64 = 150
    /// The largest content that fits into an event with any sender, room ID, type and state key.
    private static let safeContentBytesMax = PDU.bytesMax - 4_096

    /// The content of the create event, without the keys that depend on the room version.
    let creation: [JSONValue.Member]
    /// The first power levels, which permit the upgrading user to send all other events.
    let firstLevels: JSONValue
    /// The copied state and the bans.
    let copies: [EventIntent]
    /// The join rules and the final power levels, which complete the room in one log entry.
    let closing: [EventIntent]

    init(
        of roomID: RoomID,
        _ old: TransferableState,
        to version: RoomVersion,
        creators: [UserID],
        by user: UserID,
        encryption policy: NewRoomEncryption
    ) throws {
        guard old.bans.count <= RoomCounts.addedByOthersMax else {
            throw MatrixError.invalidParam(
                "Cannot upgrade a room with more than \(RoomCounts.addedByOthersMax) bans. Remove some bans first."
            )
        }
        let creatorSet = Set(creators)
        guard !old.bans.contains(where: { creatorSet.contains($0.user) }) else {
            throw MatrixError.invalidParam(
                "additional_creators contains a banned user. Remove the ban first."
            )
        }
        let decided = ["creator", "room_version", "additional_creators", "predecessor"]
        var predecessor: JSONValue = ["room_id": .string(roomID.raw)]
        predecessor["event_id"] = old.lastEventID.map { .string($0.raw) }
        creation =
            (old.creation.withIntegers(in: version).members ?? [])
            .filter { !decided.contains($0.key) } + [.init("predecessor", predecessor)]

        let joinRules = Self.joinRules(old.state("m.room.join_rules"), in: version)
        var copies: [EventIntent] = []
        let preset = RoomPreset(isPublic: joinRules["join_rule"] == "public")
        let isForced = policy.includes(preset) && old.creation["type"] != "m.space"
        // Clients keep encrypting after the event was redacted, so any event counts.
        let encryption = old.state("m.room.encryption")
        if encryption != nil || isForced {
            let type: ByteString = "m.room.encryption"
            copies.append(
                encryption.flatMap { Self.copy(type, "", $0, in: version) }
                    ?? EventIntent(type: type, stateKey: "", content: NewRoomEncryption.content)
            )
        }
        copies += Self.singleTypes.compactMap { type in
            old.state(type).flatMap { Self.copy(type, "", $0, in: version) }
        }
        copies += try old.bans.map { try Self.ban(of: $0.user, reason: $0.reason) }
        for state in old.states where Self.keyedTypes.contains(state.type) {
            // Only a user may set a state key that is their user ID.
            guard state.stateKey.utf8.first != UInt8(ascii: "@"),
                let content = try? JSONValue(parsing: state.content),
                let copy = Self.copy(state.type, state.stateKey, content, in: version)
            else { continue }
            copies.append(copy)
        }
        self.copies = copies

        let levels = Self.levels(old, in: version, creators: creatorSet.union([user]))
        var closing = [try Self.event("m.room.join_rules", "", joinRules, in: version)]
        if version.creatorsAreAboveLevels {
            firstLevels = levels
        } else {
            let own = JSONValue.Member(user.raw, .integer(max(100, levels.highestNumber)))
            firstLevels = ["users": .object([own])]
            closing.append(try Self.event("m.room.power_levels", "", levels))
        }
        self.closing = closing

        // Only the first command is atomic with the tombstone, so no later event may be rejected.
        let later = batches(skipping: { _ in false }).dropFirst().joined()
        if let large = later.first(where: { $0.content.count > Self.safeContentBytesMax }) {
            throw MatrixError.tooLarge(
                "Cannot upgrade this room, because an event of the type \(large.type) may be too large for the new room. Shorten or remove that event first."
            )
        }
    }

    /// Returns the copy of a ban. A very long reason is omitted, so that the ban always fits.
    static func ban(of user: UserID, reason: String?) throws(MatrixError) -> EventIntent {
        var content: JSONValue = ["membership": "ban"]
        content["reason"] = reason.map(JSONValue.string)
        if content.serialized().count > safeContentBytesMax { content["reason"] = nil }
        return try event("m.room.member", ByteString(user), content)
    }

    /// Splits the events that follow the first power levels into the contents of commands. The
    /// first command has space for the three events that start a room.
    func batches(skipping isPresent: (EventIntent) throws -> Bool) rethrows -> [[EventIntent]] {
        let missing = try copies.filter { try !isPresent($0) }
        let size = UpgradeRoom.eventsMax - 3 - closing.count
        var batches = stride(from: 0, to: max(1, missing.count), by: size).map {
            Array(missing[$0...].prefix(size))
        }
        batches[batches.count - 1] += closing
        return batches
    }

    private static func event(
        _ type: ByteString,
        _ stateKey: ByteString,
        _ content: JSONValue,
        in version: RoomVersion = .v12
    ) throws(MatrixError) -> EventIntent {
        let bytes = try content.withIntegers(in: version)
            .canonicalContent(strict: version.enforcesCanonicalJSON)
        return EventIntent(type: type, stateKey: stateKey, content: bytes)
    }

    /// Returns nil for state that was removed or redacted, or that a client could not send.
    private static func copy(
        _ type: ByteString,
        _ stateKey: ByteString,
        _ content: JSONValue,
        in version: RoomVersion
    ) -> EventIntent? {
        guard content != [:], let event = try? event(type, stateKey, content, in: version),
            let view = try? JSONDocument(parsing: event.content).root,
            (try? EventContent.check(view, of: type)) != nil
        else { return nil }
        return event
    }

    /// Returns the old join rules, with the closest stricter rule if `version` lacks the old rule.
    private static func joinRules(_ old: JSONValue?, in version: RoomVersion) -> JSONValue {
        guard var content = old,
            let rule = content["join_rule"]?.string.flatMap({ JoinRule(rawValue: $0) })
        else { return ["join_rule": "invite"] }
        let candidates = rule == .knockRestricted ? [rule, .restricted, .knock] : [rule]
        let supported = candidates.first { $0.exists(in: version) } ?? .invite
        content["join_rule"] = .string(supported.rawValue)
        if rule.isRestricted, !supported.isRestricted { content["allow"] = nil }
        return content
    }

    /// Translates the power levels between the rules of the two room versions.
    private static func levels(
        _ old: TransferableState,
        in version: RoomVersion,
        creators: Set<UserID>
    ) -> JSONValue {
        var levels = (old.state("m.room.power_levels") ?? [:]).withNumbers
        var users = levels["users"] ?? [:]
        let hadCreators = old.power?.create.version.creatorsAreAboveLevels == true
        if version.creatorsAreAboveLevels {
            // Creators outrank all power levels and must not be listed.
            users = .object(
                (users.members ?? []).filter { !creators.contains(UserID(trusted: $0.key)) }
            )
            if !hadCreators {
                var events = levels["events"] ?? [:]
                let before = (events[tombstone.raw] ?? levels["state_default"])?.integer ?? 0
                events[tombstone.raw] = .integer(max(creatorOnlyLevel, before))
                levels["events"] = events
            }
        } else if hadCreators, let create = old.power?.create {
            // Give the highest level to the creators, who outranked all levels in the old room.
            let highest = JSONValue.integer(max(100, levels.highestNumber))
            let former = [create.creator] + create.additionalCreators
            users.merge(former.map { JSONValue.Member($0.raw, highest) })
        }
        levels["users"] = users
        return levels
    }

    /// Returns power levels that allow only moderators to send events and invite. Returns nil if
    /// they already do, or if there are none.
    static func muted(_ levels: JSONValue?) -> JSONValue? {
        guard let old = levels?.withNumbers else { return nil }
        var levels = old
        let floor = max(50, (levels["users_default"]?.integer ?? 0) + 1)
        for key in ["events_default", "invite"] {
            levels[key] = .integer(max(floor, levels[key]?.integer ?? 0))
        }
        return levels == old ? nil : levels
    }
}

extension JSONValue {
    /// Returns the value with only those numbers that `version` allows. Room versions before 6 also
    /// allowed fractions and larger integers.
    fileprivate func withIntegers(in version: RoomVersion) -> JSONValue {
        guard version.enforcesCanonicalJSON else { return self }
        let limit = jsonIntegerMax
        switch self {
        case .integer(let number): return .integer(max(-limit, min(limit, number)))
        case .double(let number):
            return .integer(Int64(max(-Double(limit), min(Double(limit), number))))
        case .array(let elements): return .array(elements.map { $0.withIntegers(in: version) })
        case .object(let members):
            return .object(members.map { Member($0.key, $0.value.withIntegers(in: version)) })
        case .null, .bool, .string: return self
        }
    }

    /// The power levels with integer values, which newer room versions require. Older versions also
    /// allowed strings.
    fileprivate var withNumbers: JSONValue {
        switch self {
        case .string(let text):
            Int64(text.filter { !$0.isWhitespace }).map { JSONValue.integer($0).withNumbers }
                ?? self
        case .object(let members): .object(members.map { Member($0.key, $0.value.withNumbers) })
        case .null, .bool, .integer, .double, .array: withIntegers(in: .v12)
        }
    }

    fileprivate var highestNumber: Int64 {
        switch self {
        case .integer(let number): number
        case .object(let members): members.map(\.value.highestNumber).max() ?? 0
        case .null, .bool, .double, .string, .array: 0
        }
    }
}
