import ArchiveFormat
import MatrixModel
import MatrixRules
import Primitives

/// A writer of one room's events. It applies the authorization rules, which the loader does not.
final class RoomTimeline: AuthorizationState {
    static let version = RoomVersion.v11

    /// The time of the next events.
    var microseconds: Int64 = 0
    private(set) var power: RoomPower?
    private(set) var joinRules = JoinRules.absent

    private let roomID: RoomID
    private let workspace: Workspace
    private var memberships: [UserID: Membership] = [:]
    private var count = 0
    private var lastID = JSONValue.null

    init(_ roomID: RoomID, in workspace: Workspace) {
        (self.roomID, self.workspace) = (roomID, workspace)
    }

    func membership(of user: UserID) -> Membership { memberships[user] ?? .leave }

    /// Returns the ID of the first event of a post.
    func eventID(ofPost key: Int64) -> JSONValue { eventID("post \(key)") }

    func append(
        _ type: String,
        stateKey: String? = nil,
        from sender: UserID,
        _ content: JSONValue,
        id: JSONValue? = nil
    ) throws {
        let state =
            stateKey == nil
            ? nil : try JSONDocument(parsing: content.serialized(), limits: .stored).root
        let ancestry: AuthorizableEvent.Ancestry =
            count == 0 ? .none : count == 1 ? .createOnly : .more
        let event = AuthorizableEvent(
            type: type,
            stateKey: stateKey,
            sender: sender,
            content: state,
            ancestry: ancestry,
            roomID: roomID
        )
        if let denial = authorize(event, in: Self.version, state: self).denial {
            throw ArchiveFailure(
                "The converter created an unauthorized \(type) event: \(denial). Report this bug."
            )
        }
        switch (type, state, power) {
        case ("m.room.create", _, _): power = RoomPower(create: state, by: sender, levels: nil)
        case ("m.room.power_levels", let levels?, let old?):
            power = RoomPower(create: old.create, levels: try PowerLevels(levels, in: Self.version))
        case ("m.room.join_rules", _, _): joinRules = JoinRules(state)
        case ("m.room.member", _, _):
            memberships[UserID(trusted: stateKey ?? "")] = Membership(of: state)
        default: break
        }
        count += 1
        lastID = id ?? eventID("event \(count)")
        let fields: JSONValue = [
            "event_id": lastID, "type": .string(type),
            "state_key": stateKey.map(JSONValue.string) ?? .null,
            "sender": .string(sender.raw), "origin_server_ts": timestamp, "content": content,
        ]
        try workspace.archive.add(.event, fields)
    }

    /// Marks all events as read for every member. The receipts are private, because the export
    /// does not say what a user has read.
    func markRead() throws {
        for user in memberships.keys.sorted() where membership(of: user) == .join {
            let fields: JSONValue = [
                "user_id": .string(user.raw), "type": "m.read.private", "event_id": lastID,
                "ts": timestamp,
            ]
            try workspace.archive.add(.receipt, fields)
        }
    }

    private var timestamp: JSONValue {
        .integer(min(microseconds, workspace.nowMicroseconds) / 1_000)
    }

    private func eventID(_ name: String) -> JSONValue {
        .string(EventID(referenceHash: workspace.opaqueID("\(roomID) \(name)")).raw)
    }
}
