import Homeserver
import MatrixModel
import Primitives
import Projections

/// The workload generator: all users of the simulated cluster and the rooms that they know.
struct Population {
    struct Settings: Sendable {
        var clients = 12
        /// The pause between a response and the next operation, in milliseconds.
        var pauseMilliseconds: ClosedRange<UInt64> = 50...900
        /// Whether clients switch to another node for each request.
        var roams = false
    }

    struct Room {
        let id: RoomID
        let partition: PartitionID
        /// Whether the creation of the room was acknowledged.
        var isOpen = false
    }

    let settings: Settings
    let map: PartitionMap
    var clients: [Client]
    /// The committed homes of regional accounts.
    var homes: [UserID: PartitionID] = [:]
    private(set) var rooms: [Room] = []
    private(set) var acknowledged: [AcknowledgedCommand] = []
    /// The one-time keys that have been claimed.
    var keysHandedOut: Set<ByteString> = []
    /// The numbers of the acknowledged to-device messages, by recipient and sender.
    var toDeviceMessages: [Int: [UserID: [UInt64]]] = [:]
    /// Whether the run is ending, so that clients start only their final operations.
    var isClosing = false
    /// The number of completed rounds of final operations.
    private var closings = 0
    private var random: RandomStreams
    /// One room ID for each data partition.
    private let probes: [RoomID]

    init(_ settings: Settings, _ map: PartitionMap, nodes: Int, _ random: RandomStreams) {
        self.settings = settings
        self.map = map
        self.random = random
        probes = map.all.map { Self.roomID("probe", in: [$0], map) }
        clients = (0..<settings.clients).map { Client($0, node: $0 % nodes) }
    }

    /// Returns the partition of an account.
    func partition(of user: UserID) -> PartitionID { homes[user] ?? map.hashPartition(of: user) }

    /// Starts another round of final operations.
    mutating func closeAgain() {
        closings += 1
        for number in clients.indices { clients[number].isDone = false }
    }

    /// Whether all clients have completed their final operation.
    var isIdle: Bool { clients.allSatisfy { $0.isDone && $0.operation == nil } }

    mutating func pause() -> UInt64 {
        Span.milliseconds(random.within(settings.pauseMilliseconds))
    }

    mutating func anyNode(of present: [Int]) -> Int { random.one(of: present) }

    /// Returns the delay before a command is retried, in nanoseconds.
    mutating func retryDelay() -> UInt64 { Span.milliseconds(random.within(20...250)) }

    /// Starts the next operation of a client.
    ///
    /// - Parameter roomPartitions: The partitions in which the client may create a room now.
    mutating func begin(_ number: Int, roomPartitions: [PartitionID], at time: UInt64) {
        let goal = nextGoal(of: clients[number], roomPartitions)
        let (action, partition) = request(for: goal, of: clients[number])
        clients[number].begin(goal, action, in: partition, at: time)
    }

    /// Starts a client's final operation.
    ///
    /// In the first round it causes messages between partitions. In later rounds it reserves an
    /// alias, and the clients are spread over the shared partitions.
    mutating func beginLast(_ number: Int, at time: UInt64) {
        if closings == 0, clients[number].keyID != nil {
            let (action, partition) = request(for: .profile, of: clients[number])
            clients[number].begin(.profile, action, in: partition, at: time)
            clients[number].isDone = true
            return
        }
        let wanted = map.shared[number % map.shared.count]
        let operation = clients[number].operationCount
        let name = (0...).lazy.map {
            RoomAlias(trusted: "#last\($0)-\(number)-\(operation):sim.example")
        }
        .first { [map] in map.hashPartition(of: $0) == wanted }!
        let (action, partition) = request(for: .alias(name), of: clients[number])
        clients[number].begin(.alias(name), action, in: partition, at: time)
        clients[number].isDone = true
    }

    private mutating func nextGoal(of client: Client, _ partitions: [PartitionID]) -> Client.Goal {
        let name = RoomAlias(
            trusted: "\(AuditedActions.prefix)\(client.number)-\(client.operationCount):sim.example"
        )
        guard client.keyID != nil else { return .account }
        guard !client.isSignedOut else { return .login }
        let open = rooms.indices.filter { rooms[$0].isOpen && !client.rooms.contains($0) }
        if client.rooms.isEmpty || random.happens(.perMille(30)) {
            if let room = open.first, random.happens(.perMille(700)) { return .join(room) }
            if rooms.count < settings.clients, !partitions.isEmpty {
                let id = Self.roomID("r\(rooms.count)", in: partitions, map)
                rooms.append(Room(id: id, partition: map.partition(of: id)))
                return .room(rooms.count - 1)
            }
            if !open.isEmpty { return .join(random.one(of: open)) }
        }
        // With regional accounts, key sharing is frequent enough to fill the queues during a cut.
        let sharesKeys = !homes.isEmpty && random.happens(.perMille(400))
        if sharesKeys, client.keysSince == nil { return .keys }
        switch sharesKeys ? 22 : random.below(100) as Int {
        case 0..<6: return .alias(name)
        case 6..<9: return .profile
        case 9..<18: return .accountData
        case 18..<22: return .keys
        case 22..<34:
            let others = clients.indices.filter { clients[$0].keysSince != nil }
            guard let first = others.first else { return .keys }
            // Favour one client, so that it receives traffic from all the others.
            let other = random.happens(.perMille(500)) ? first : random.one(of: others)
            return random.happens(.perMille(500))
                ? .claim(of: other) : .toDeviceMessage(to: other, number: client.operationCount)
        default:
            guard !client.rooms.isEmpty else { return .accountData }
            let room = random.one(of: client.rooms)
            return .message(room: room, text: "\(client.number).\(client.operationCount)")
        }
    }

    /// Returns the first ID that starts with `name` and belongs to one of the data partitions.
    private static func roomID(
        _ name: String,
        in partitions: [PartitionID],
        _ map: PartitionMap
    ) -> RoomID {
        var id = RoomID(trusted: "!\(name):sim.example")
        var attempt = 0
        while !partitions.contains(map.partition(of: id)) {
            attempt += 1
            id = RoomID(trusted: "!\(name)-\(attempt):sim.example")
        }
        return id
    }

    /// Returns a room ID that belongs to a data partition. The room does not exist.
    func anyRoomID(in partition: PartitionID) -> RoomID { probes[Int(partition.raw) - 1] }

    private func request(
        for goal: Client.Goal,
        of client: Client
    ) -> (Command.Action, PartitionID) {
        let home = partition(of: client.user)
        let device = AddDevice(
            userID: client.user,
            deviceID: client.device,
            tokenMAC: Array(client.device.utf8),
            displayName: nil
        )
        switch goal {
        case .login: return (.addDevice(device), home)
        case .account:
            let account = CreateAccount(
                userID: client.user,
                passwordHash: "$hash",
                isAdministrator: false,
                device: device
            )
            return (.createAccount(account), home)
        case .alias(let name):
            let alias = ReserveAlias(
                alias: name,
                roomID: RoomID(trusted: "!none:sim.example"),
                creator: client.user,
                confirm: true
            )
            return (AuditedActions.action(alias), map.partition(of: name))
        case .room(let number):
            let creator = Member(
                userID: client.user,
                keyID: client.keyID ?? 0,
                displayName: nil,
                avatarURL: nil
            )
            let room = rooms[number]
            return (.createRoom(Self.creation(of: room.id, by: creator)), room.partition)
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
                displayName: "U \(client.operationCount)",
                avatarURL: nil
            )
            return (.setProfile(profile), home)
        case .accountData:
            let item = SetAccountData(
                userID: client.user,
                roomID: nil,
                type: "sim.item",
                content: Array(#"{"value":\#(client.operationCount)}"#.utf8)
            )
            return (.setAccountData(item), home)
        case .keys: return (.uploadKeys(keys(of: client)), home)
        case .claim(let other):
            let keyRequest = ClaimKeys.DeviceKeyRequest(
                deviceID: clients[other].device,
                algorithm: "sim"
            )
            let claim = ClaimKeys(userID: clients[other].user, requests: [keyRequest])
            return (.claimKeys(claim), partition(of: claim.userID))
        case .toDeviceMessage(let other, let number):
            let toDevice = SendToDevice(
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
            let target = partition(of: toDevice.target)
            guard map.areDistant(home, target) else { return (.sendToDevice(toDevice), target) }
            let queued = QueueToDevice(toDevice, for: target, keyID: clients[other].keyID ?? 0)
            return (.queueToDevice(queued), home)
        }
    }

    /// Returns an upload with a new signature for the same device, which makes other users query
    /// its keys again.
    private func keys(of client: Client) -> UploadKeys {
        UploadKeys(
            userID: client.user,
            deviceID: client.device,
            published: Array(#"{"keys":{},"signatures":\#(client.operationCount)}"#.utf8),
            oneTime: (0..<8).map {
                NamedKey(
                    name: "sim:\(client.number).\(client.operationCount).\($0)",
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
                transactionID: "t\(client.operationCount)",
                draft: draft,
                returnsRoomID: answersRoom
            )
        )
    }

    /// Returns the command that creates a public room.
    static func creation(of room: RoomID, by creator: Member) -> CreateRoom {
        func state(_ type: ByteString, _ key: ByteString, _ content: String) -> EventIntent {
            EventIntent(type: type, stateKey: key, content: Array(content.utf8))
        }
        return CreateRoom(
            creator: creator,
            version: .v11,
            roomID: room,
            events: [
                state("m.room.create", "", #"{"room_version":"11"}"#),
                state("m.room.member", ByteString(creator.userID), #"{"membership":"join"}"#),
                state("m.room.join_rules", "", #"{"join_rule":"public"}"#),
                state("m.room.encryption", "", #"{"algorithm":"sim"}"#),
            ],
            isPublic: false,
            alias: nil,
            isDirect: false
        )
    }

    // MARK: Lost regions

    /// Forgets the acknowledged commands that a partition has lost, and returns their number.
    mutating func forgetWrites(in partition: PartitionID, except kept: Set<CommandID>) -> Int {
        func isLost(_ write: AcknowledgedCommand) -> Bool {
            write.partition == partition && !kept.contains(write.command)
        }
        let lost = acknowledged.filter(isLost)
        acknowledged.removeAll(where: isLost)
        for write in lost {
            if case .room(let room) = write.goal { rooms[room].isOpen = false }
            clients[write.client].rooms.removeAll { [.room($0), .join($0)].contains(write.goal) }
        }
        return lost.count
    }

    /// Forgets a client's device, and the to-device messages from and to it.
    mutating func signOut(_ number: Int) {
        clients[number].isSignedOut = true
        clients[number].syncClient = nil
        clients[number].keysSince = nil
        toDeviceMessages[number] = nil
        for other in clients.indices { toDeviceMessages[other]?[clients[number].user] = nil }
    }

    // MARK: Answers

    /// Records the result of a completed operation.
    mutating func acknowledge(
        _ number: Int,
        _ result: CommandResult,
        at time: UInt64
    ) {
        guard let operation = clients[number].operation.take() else { return }
        // A claim that found no key is not written to the log.
        if result != .text("{}") {
            acknowledged.append(
                AcknowledgedCommand(
                    client: number,
                    command: operation.command.id,
                    goal: operation.goal,
                    partition: operation.partition,
                    result: result,
                    began: operation.began,
                    ended: time
                )
            )
        }
        switch operation.goal {
        case .room(let room):
            rooms[room].isOpen = true
            clients[number].rooms.append(room)
        case .join(let room): clients[number].rooms.append(room)
        case .login: clients[number].isSignedOut = false
        case .account: clients[number].hasAccount = true
        case .keys: clients[number].keysSince = operation.began
        case .toDeviceMessage(let other, let toDevice):
            toDeviceMessages[other, default: [:]][clients[number].user, default: []].append(
                toDevice
            )
        default: break
        }
    }
}
