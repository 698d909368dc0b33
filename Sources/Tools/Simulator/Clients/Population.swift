import Homeserver
import Keyspace
import MatrixModel
import Primitives

/// Everybody who uses the simulated cluster, and the rooms they know of.
struct Population {
    struct Settings: Sendable {
        var clients = 12
        /// Between an answer and the next errand, in milliseconds.
        var pauseMilliseconds: ClosedRange<UInt64> = 50...900
        /// Whether they talk to another node at each request.
        var roams = false
    }

    struct Room {
        let id: RoomID
        let partition: PartitionID
        /// Whether its creation was acknowledged.
        var isOpen = false
    }

    let settings: Settings
    let map: PartitionMap
    var clients: [Client]
    private(set) var rooms: [Room] = []
    private(set) var acknowledged: [Acknowledged] = []
    /// One-time keys that somebody was handed.
    var keysHandedOut: Set<ByteString> = []
    /// Letters that were taken, by whom they are for, and who wrote them.
    var letters: [Int: [UserID: [UInt64]]] = [:]
    /// Nobody begins anything new any more.
    var isClosing = false
    /// How often everybody has done something for the last time.
    private var closings = 0
    private var chance: Chance

    init(_ settings: Settings, _ map: PartitionMap, nodes: Int, _ chance: Chance) {
        self.settings = settings
        self.map = map
        self.chance = chance
        clients = (0..<settings.clients).map { Client($0, node: $0 % nodes) }
    }

    /// What everybody did last was not the last yet.
    mutating func closeAgain() {
        closings += 1
        for number in clients.indices { clients[number].isDone = false }
    }

    /// Everybody has done their last errand.
    var isIdle: Bool { clients.allSatisfy { $0.isDone && $0.errand == nil } }

    mutating func pause() -> UInt64 {
        Span.milliseconds(chance.within(settings.pauseMilliseconds))
    }

    mutating func anyNode(of present: [Int]) -> Int { chance.one(of: present) }

    /// Before the same command is sent once more.
    mutating func rest() -> UInt64 { Span.milliseconds(chance.within(20...250)) }

    /// The next errand of a client.
    mutating func begin(_ number: Int, at moment: UInt64) {
        let goal = nextGoal(of: clients[number])
        let (action, partition) = request(for: goal, of: clients[number])
        clients[number].begin(goal, action, in: partition, at: moment)
    }

    /// What everybody does last: first something that partitions have to tell each other, then something that
    /// any of them can do, in each in turn.
    mutating func beginLast(_ number: Int, at moment: UInt64) {
        if closings == 0, clients[number].keyID != nil {
            let (action, partition) = request(for: .profile, of: clients[number])
            clients[number].begin(.profile, action, in: partition, at: moment)
            clients[number].isDone = true
            return
        }
        let wanted = map.all[number % map.count]
        let errand = clients[number].errands
        let name = (0...).lazy.map {
            RoomAlias(trusted: "#last\($0)-\(number)-\(errand):sim.example")
        }
        .first { [map] in map.partition(of: $0) == wanted }!
        let (action, partition) = request(for: .alias(name), of: clients[number])
        clients[number].begin(.alias(name), action, in: partition, at: moment)
        clients[number].isDone = true
    }

    private mutating func nextGoal(of client: Client) -> Client.Goal {
        let name = RoomAlias(
            trusted: "\(Acts.prefix)\(client.number)-\(client.errands):sim.example"
        )
        guard client.keyID != nil else { return .account }
        let open = rooms.indices.filter { rooms[$0].isOpen && !client.rooms.contains($0) }
        if client.rooms.isEmpty || chance.happens(.perMille(30)) {
            if let room = open.first, chance.happens(.perMille(700)) { return .join(room) }
            if rooms.count < settings.clients {
                rooms.append(room(number: rooms.count))
                return .room(rooms.count - 1)
            }
            if !open.isEmpty { return .join(chance.one(of: open)) }
        }
        switch chance.below(100) as Int {
        case 0..<6: return .alias(name)
        case 6..<9: return .profile
        case 9..<18: return .accountData
        case 18..<22: return .keys
        case 22..<34:
            let others = clients.indices.filter { clients[$0].keysSince != nil }
            guard let first = others.first else { return .keys }
            // Some hear from everybody.
            let other = chance.happens(.perMille(500)) ? first : chance.one(of: others)
            return chance.happens(.perMille(500))
                ? .claim(of: other) : .letter(to: other, number: client.errands)
        default:
            guard !client.rooms.isEmpty else { return .accountData }
            let room = chance.one(of: client.rooms)
            return .message(room: room, text: "\(client.number).\(client.errands)")
        }
    }

    private func room(number: Int) -> Room {
        let id = RoomID(trusted: "!r\(number):sim.example")
        return Room(id: id, partition: map.partition(of: id))
    }

    private func request(
        for goal: Client.Goal,
        of client: Client
    ) -> (Command.Action, PartitionID) {
        let home = map.partition(of: client.user)
        switch goal {
        case .account:
            let account = CreateAccount(
                userID: client.user,
                passwordHash: "$hash",
                isAdministrator: false,
                device: AddDevice(
                    userID: client.user,
                    deviceID: client.device,
                    tokenMAC: Array(client.device.utf8),
                    displayName: nil
                )
            )
            return (.createAccount(account), home)
        case .alias(let name):
            let alias = ReserveAlias(
                alias: name,
                roomID: RoomID(trusted: "!none:sim.example"),
                creator: client.user,
                confirm: true
            )
            return (Acts.action(alias), map.partition(of: name))
        case .room(let number):
            return (.createRoom(creation(of: rooms[number], by: client)), rooms[number].partition)
        case .join(let number):
            let join = EventIntent(
                type: "m.room.member",
                stateKey: ByteString(client.user),
                content: Array(#"{"membership":"join"}"#.utf8)
            )
            return (send(join, to: number, by: client, answersRoom: true), rooms[number].partition)
        case .message(let number, let text):
            let message = EventIntent(
                type: "m.room.message",
                content: Array(#"{"body":"\#(text)","msgtype":"m.text"}"#.utf8)
            )
            return (send(message, to: number, by: client), rooms[number].partition)
        case .profile:
            let profile = SetProfile(
                userID: client.user,
                displayName: "U \(client.errands)",
                avatarURL: nil
            )
            return (.setProfile(profile), home)
        case .accountData:
            let item = SetAccountData(
                userID: client.user,
                roomID: nil,
                type: "sim.item",
                content: Array(#"{"value":\#(client.errands)}"#.utf8)
            )
            return (.setAccountData(item), home)
        case .keys: return (.uploadKeys(keys(of: client)), home)
        case .claim(let other):
            let wish = ClaimKeys.Wish(deviceID: clients[other].device, algorithm: "sim")
            let claim = ClaimKeys(userID: clients[other].user, wishes: [wish])
            return (.claimKeys(claim), map.partition(of: claim.userID))
        case .letter(let other, let number):
            let letter = SendToDevice(
                sender: client.user,
                target: clients[other].user,
                type: "sim.letter",
                messages: [
                    SendToDevice.Message(
                        deviceID: clients[other].device,
                        content: Array(#"{"number":\#(number)}"#.utf8)
                    )
                ]
            )
            return (.sendToDevice(letter), map.partition(of: letter.target))
        }
    }

    /// The device stays the same, and its signature is another one: so others look at it again.
    private func keys(of client: Client) -> UploadKeys {
        UploadKeys(
            userID: client.user,
            deviceID: client.device,
            published: Array(#"{"keys":{},"signatures":\#(client.errands)}"#.utf8),
            oneTime: (0..<8).map {
                NamedKey(
                    name: "sim:\(client.number).\(client.errands).\($0)",
                    content: Array(#""key""#.utf8)
                )
            }
        )
    }

    private func send(
        _ draft: EventIntent,
        to room: Int,
        by client: Client,
        answersRoom: Bool = false
    ) -> Command.Action {
        .sendEvent(
            SendEvent(
                roomID: rooms[room].id,
                sender: client.user,
                senderKeyID: client.keyID ?? 0,
                deviceID: client.device,
                transactionID: "t\(client.errands)",
                draft: draft,
                answersRoom: answersRoom
            )
        )
    }

    private func creation(of room: Room, by client: Client) -> CreateRoom {
        func state(_ type: ByteString, _ key: ByteString, _ content: String) -> EventIntent {
            EventIntent(type: type, stateKey: key, content: Array(content.utf8))
        }
        return CreateRoom(
            creator: Member(
                userID: client.user,
                keyID: client.keyID ?? 0,
                displayName: nil,
                avatarURL: nil
            ),
            version: .v11,
            roomID: room.id,
            events: [
                state("m.room.create", "", #"{"room_version":"11"}"#),
                state("m.room.member", ByteString(client.user), #"{"membership":"join"}"#),
                state("m.room.join_rules", "", #"{"join_rule":"public"}"#),
                state("m.room.encryption", "", #"{"algorithm":"sim"}"#),
            ],
            isPublic: false,
            alias: nil,
            isDirect: false
        )
    }

    // MARK: Answers

    /// An errand is done.
    mutating func acknowledge(
        _ number: Int,
        _ answer: CommandAnswer,
        at moment: UInt64
    ) {
        guard let errand = clients[number].errand.take() else { return }
        // That there was no key to hand out is recorded nowhere.
        if answer != .text("{}") {
            acknowledged.append(
                Acknowledged(
                    command: errand.command.id,
                    goal: errand.goal,
                    partition: errand.partition,
                    answer: answer,
                    began: errand.began,
                    ended: moment
                )
            )
        }
        switch errand.goal {
        case .room(let room):
            rooms[room].isOpen = true
            clients[number].rooms.append(room)
        case .join(let room): clients[number].rooms.append(room)
        case .account: clients[number].hasAccount = true
        case .keys: clients[number].keysSince = errand.began
        case .letter(let other, let letter):
            letters[other, default: [:]][clients[number].user, default: []].append(letter)
        default: break
        }
    }
}
