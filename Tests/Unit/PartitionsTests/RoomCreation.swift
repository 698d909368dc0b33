import Homeserver
import KeyValue
import MatrixModel
import MatrixRules
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// A fixture for the longest flow across partitions: an alias is reserved, a room is created, and
/// the members' accounts and the alias are updated.
struct RoomCreation {
    static let alias: RoomAlias = "#tea:t.example"
    static let alice: UserID = "@alice:t.example"
    static let bob: UserID = "@bob:t.example"

    let version: RoomVersion
    /// The room's partition. For room versions whose ID is a hash, the fixture chooses it.
    let partition: PartitionID
    let roomID: RoomID?
    let reserve: Command
    let create: Command

    init(_ version: RoomVersion, on host: TestScheduler) throws {
        self.version = version
        let name: RoomID = "!room:t.example"
        roomID = version.roomIDIsCreateHash ? nil : name
        partition = version.roomIDIsCreateHash ? host.map.all[1] : host.map.partition(of: name)
        reserve = Command(
            id: CommandID(high: 1, low: 1),
            resultLifetime: Command.generatedIDLifetime,
            action: .reserveAlias(
                ReserveAlias(
                    alias: Self.alias,
                    roomID: roomID ?? "!later",
                    creator: Self.alice,
                    confirm: false
                )
            )
        )
        let (alice, bob) = (try Self.member(Self.alice, host), try Self.member(Self.bob, host))
        create = Command(
            id: CommandID(high: 2, low: 2),
            resultLifetime: Command.generatedIDLifetime,
            action: .createRoom(
                CreateRoom(
                    creator: alice,
                    version: version,
                    roomID: roomID,
                    events: Self.events(version, alice, bob),
                    isPublic: true,
                    alias: Self.alias,
                    isDirect: false
                )
            )
        )
    }

    static let types: [ByteString] = [
        "m.room.create", "m.room.member", "m.room.join_rules", "m.room.name", "m.room.member",
    ]

    private static func events(
        _ version: RoomVersion,
        _ alice: Member,
        _ bob: Member
    ) -> [EventIntent] {
        func event(
            _ type: ByteString,
            _ key: ByteString,
            _ text: String,
            _ of: Member? = nil
        )
            -> EventIntent
        {
            EventIntent(type: type, stateKey: key, content: Array(text.utf8), subject: of)
        }
        return [
            event("m.room.create", "", #"{"room_version":"\#(version.rawValue)"}"#),
            event("m.room.member", ByteString(alice.userID), #"{"membership":"join"}"#, alice),
            event("m.room.join_rules", "", #"{"join_rule":"invite"}"#),
            event("m.room.name", "", #"{"name":"Tea"}"#),
            event("m.room.member", ByteString(bob.userID), #"{"membership":"invite"}"#, bob),
        ]
    }

    static func account(_ user: UserID, on host: inout TestScheduler) throws {
        let command = Command(
            id: CommandID(high: 3, low: UInt64(user.utf8.count)),
            resultLifetime: Command.generatedIDLifetime,
            action: .createAccount(
                CreateAccount(
                    userID: user,
                    passwordHash: "$hash",
                    isAdministrator: false,
                    device: nil
                )
            )
        )
        let outcome = try host.perform(command, in: host.map.partition(of: user))
        guard case .completed = outcome else {
            Issue.record("no account: \(outcome)")
            return
        }
    }

    static func member(_ user: UserID, _ host: TestScheduler) throws -> Member {
        let account = try #require(try host.home(of: user).account(user))
        return Member(userID: user, keyID: account.keyID, displayName: nil, avatarURL: nil)
    }

    // MARK: Observed state

    /// The state of the room as seen by readers of all partitions.
    struct ObservedState: Equatable {
        var rooms: [RoomID] = []
        var types: [ByteString] = []
        var joined: UInt32 = 0
        var invited: UInt32 = 0
        var published: [RoomID] = []
        var memberships: [String] = []
        /// The types of the stripped state events in Bob's invitation.
        var stripped: [ByteString] = []
        /// The room to which the alias resolves.
        var alias: RoomID?
    }

    static func observed(_ host: TestScheduler) throws -> ObservedState {
        var observed = ObservedState()
        for partition in host.map.all {
            let reader = host.reader(partition)
            observed.rooms += try reader.named(reader.keys.rooms, as: RoomID.self).map(\.name)
            observed.published += try reader.publicRooms()
        }
        for roomID in observed.rooms {
            let reader = host.home(of: roomID)
            guard let room = try reader.room(roomID), let head = try reader.head(room) else {
                continue
            }
            observed.joined += head.counts.joined
            observed.invited += head.counts.invited
            try reader.timeline(of: room, from: .zero, to: .end, reverse: false) {
                observed.types.append($0.event.type)
                return true
            }
        }
        for user in [alice, bob] {
            for (roomID, row) in try host.home(of: user).memberships(user) {
                observed.memberships.append(
                    "\(user) \(row.membership) after '\(row.previous)' \(roomID)"
                )
                observed.stripped += row.strippedState.map(\.type)
            }
        }
        if let row = try host.home(of: alias).alias(alias), row.isConfirmed {
            observed.alias = row.roomID
        }
        return observed
    }

    static func complete(_ roomID: RoomID) -> ObservedState {
        ObservedState(
            rooms: [roomID],
            types: types,
            joined: 1,
            invited: 1,
            published: [roomID],
            memberships: ["\(alice) join after '' \(roomID)", "\(bob) invite after '' \(roomID)"],
            stripped: ["m.room.create", "m.room.join_rules", "m.room.name", "m.room.member"],
            alias: roomID
        )
    }
}
