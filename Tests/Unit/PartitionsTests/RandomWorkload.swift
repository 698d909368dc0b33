import Homeserver
import KeyValue
import MatrixModel
import Partitions
import Primitives
import Projections
import TestLiterals

/// A read-only view of one node's state store.
struct NodeRows {
    let map: PartitionMap
    let store: MemoryKeyValueStore

    func reader(_ partition: PartitionID) -> StateReader {
        StateReader(.first(of: partition), store)
    }

    func home(of id: some ByteStringRepresentable) -> StateReader {
        reader(map.hashPartition(of: id))
    }
}

extension TestScheduler {
    var rows: NodeRows { NodeRows(map: map, store: disks.state) }
}

/// A generator of random commands from five users.
struct RandomWorkload {
    private var commands: UInt64 = 0
    private let users: [UserID] = (0..<5).map { "@user\($0):t.example" }

    /// Returns a random command and its partition, or nil if the chosen action is not yet possible.
    mutating func nextCommand(
        _ random: inout SeededGenerator,
        _ node: NodeRows
    ) throws -> (Command, PartitionID)? {
        commands += 1
        func command(_ action: Command.Action, _ partition: PartitionID) -> (Command, PartitionID) {
            let id = CommandID(high: 77, low: commands)
            return (
                Command(id: id, resultLifetime: Command.generatedIDLifetime, action: action),
                partition
            )
        }
        let user = users[Int(random.next() % 5)]
        let other = users[Int(random.next() % 5)]
        let home = node.map.partition(of: user)
        guard let member = try member(user, node) else {
            let create = CreateAccount(
                userID: user,
                passwordHash: "$hash",
                isAdministrator: false,
                device: nil
            )
            return command(.createAccount(create), home)
        }
        let rooms = try rooms(node)
        switch random.next() % 10 {
        case 0:
            let name = "name\(random.next() % 100)"
            let profile = SetProfile(userID: user, displayName: name, avatarURL: nil)
            return command(.setProfile(profile), home)
        case 1 where random.next() % 4 == 0:
            return command(.deactivateAccount(DeactivateAccount(userID: user, erase: false)), home)
        case 2, 3,
            _ where rooms.isEmpty:
            let partition = node.map.all[Int(random.next() % 3)]
            let invitee = other == user ? nil : try self.member(other, node)
            return command(.createRoom(Self.room(by: member, inviting: invitee)), partition)
        case let choice:
            let room = rooms[Int(random.next() % UInt64(rooms.count))]
            let membership = ["join", "join", "leave", "invite", "ban"][Int(choice % 5)]
            let target = membership == "join" || membership == "leave" ? member : nil
            guard let subject = try target ?? self.member(other, node) else { return nil }
            let event = EventIntent(
                type: "m.room.member",
                stateKey: ByteString(subject.userID),
                // Make every event unique, because a duplicate state event would return the
                // existing event.
                content: Array(
                    #"{"membership":"\#(membership)","n":\#(random.next() >> 12)}"#.utf8
                ),
                subject: subject
            )
            let send = SendEvent(
                roomID: room,
                sender: user,
                senderKeyID: member.keyID,
                draft: event
            )
            return command(.sendEvent(send), node.map.partition(of: room))
        }
    }

    private func member(_ user: UserID, _ node: NodeRows) throws -> Member? {
        guard let account = try node.home(of: user).account(user), !account.isDeactivated else {
            return nil
        }
        return Member(userID: user, keyID: account.keyID, displayName: nil, avatarURL: nil)
    }

    private func rooms(_ node: NodeRows) throws -> [RoomID] {
        try node.map.all.flatMap { partition in
            let reader = node.reader(partition)
            return try reader.named(reader.keys.rooms, as: RoomID.self).map(\.name)
        }
    }

    /// Returns a command that creates a public room, which any user may join and leave.
    private static func room(by creator: Member, inviting invitee: Member?) -> CreateRoom {
        func event(_ type: ByteString, _ text: String, _ subject: Member? = nil) -> EventIntent {
            EventIntent(
                type: type,
                stateKey: subject.map { ByteString($0.userID) } ?? "",
                content: Array(text.utf8),
                subject: subject
            )
        }
        var events = [
            event("m.room.create", #"{"room_version":"12"}"#),
            event("m.room.member", #"{"membership":"join"}"#, creator),
            event("m.room.join_rules", #"{"join_rule":"public"}"#),
        ]
        if let invitee {
            events.append(event("m.room.member", #"{"membership":"invite"}"#, invitee))
        }
        return CreateRoom(
            creator: creator,
            version: .v12,
            roomID: nil,
            events: events,
            isPublic: true,
            alias: nil,
            isDirect: false
        )
    }
}
