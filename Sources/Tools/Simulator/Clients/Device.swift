import Homeserver
import Keyspace
import MatrixModel
import Primitives

/// One more device of somebody, beside the one that talks. Each does what changes little and must hold
/// wherever it is done: two devices edit the same tags at two nodes, read, type, log in and out.
struct Device {
    /// What it asks of a node. It is repeated at others until one has done it.
    struct Request: Hashable, Sendable {
        enum Work: Hashable, Sendable {
            case login
            case logout
            /// Adds a tag to those that a room has.
            case tag(ByteString, room: RoomID)
            case receipt(event: EventID, room: RoomID)
            case typing(room: RoomID, milliseconds: UInt64)
            /// Only asks whether the token is good.
            case look
        }

        var device: Int
        /// Answers to earlier ones that were given up count for nothing.
        var number: UInt64
        var user: UserID
        var name: DeviceID
        var home: PartitionID
        /// Only the MAC of a token is ever stored.
        var token: [UInt8]
        var work: Work
        /// Names what it does, however often it is asked for.
        var command: CommandID
        /// When somebody was told that the token is void.
        var voidSince: UInt64?
    }

    enum Standing {
        case loggedOut
        case loggedIn
    }

    let number: Int
    /// The client whose account it is on.
    let owner: Int
    let name: DeviceID
    var standing = Standing.loggedOut
    var request: Request?
    /// How many times it has logged in: each gives it another token.
    var logins: UInt64 = 0
    private(set) var requests: UInt64 = 0

    init(_ number: Int, owner: Int) {
        self.number = number
        self.owner = owner
        name = DeviceID(trusted: "E\(number)")
    }

    /// Something new to do, or the same once more (`again`).
    mutating func begin(_ work: Request.Work, of client: Client, home: PartitionID) {
        requests += 1
        if work == .login { logins += 1 }
        request = Request(
            device: number,
            number: requests,
            user: client.user,
            name: name,
            home: home,
            token: token(logins),
            work: work,
            command: CommandID(
                high: (UInt64(number) << 32 | requests) &* 0xD1B5_4A32_D192_ED03,
                low: 1 << 48 | UInt64(number) << 32 | requests
            )
        )
    }

    mutating func repeatRequest() {
        requests += 1
        request?.number = requests
    }

    func token(_ login: UInt64) -> [UInt8] {
        var writer = ByteWriter(reserving: 32)
        for part in [UInt64(number), login, 7, 7] { writer.u64(part) }
        return writer.bytes
    }
}

/// What a device was told.
struct DeviceAnswer: Sendable {
    enum Result: Sendable {
        case done
        /// Its token is void.
        case unknownToken
        /// Nothing happened, or nobody knows.
        case unavailable
        case refused(MatrixError)
    }

    var request: Device.Request
    var result: Result
}

/// All of these devices, and what they were promised.
struct Devices {
    var all: [Device]
    private var chance: Chance
    /// Requests with tokens that were logged out.
    var void: [Device.Request] = []
    /// By user and room.
    var tags: [UserID: [RoomID: Set<ByteString>]] = [:]
    /// The last event that each user has said to have read, by room.
    var receipts: [UserID: [RoomID: [EventID]]] = [:]
    /// Nobody types any more after that.
    var typingEnds: UInt64 = 0

    /// Two each, of a few people.
    init(clients: Int, _ chance: Chance) {
        self.chance = chance
        all = (0..<max(2, clients / 3) * 2).map { Device($0, owner: $0 / 2) }
    }

    mutating func anyNode(of present: [Int]) -> Int { chance.one(of: present) }

    mutating func pause() -> UInt64 { Span.milliseconds(chance.within(200...2_000)) }

    func isIdle(at moment: UInt64) -> Bool {
        moment > typingEnds && all.allSatisfy { $0.request == nil }
    }

    /// Now and then somebody tries a token that is void.
    mutating func anyVoidToken() -> Device.Request? {
        guard !void.isEmpty, chance.happens(.perMille(300)) else { return nil }
        return void[void.count - 1 - chance.below(min(3, void.count))]
    }

    mutating func nextWork(of device: Device, _ client: Client) -> Device.Request.Work {
        guard device.standing == .loggedIn else { return .login }
        let rooms = client.follower?.rooms.filter { !$0.value.events.isEmpty } ?? [:]
        let room = rooms.isEmpty ? nil : chance.one(of: rooms.keys.sorted())
        guard let room, let event = rooms[room]?.events.last else { return .look }
        switch chance.below(100) as Int {
        case 0..<8: return .logout
        case 8..<45: return .tag("u.\(device.number).\(device.requests)", room: room)
        case 45..<65: return .receipt(event: event, room: room)
        case 65..<85: return .typing(room: room, milliseconds: chance.within(500...3_000))
        default: return .look
        }
    }
}
