import Homeserver
import MatrixModel
import Primitives
import Projections

/// An additional device of a simulated user.
///
/// These devices make small changes that must be consistent across nodes. Two devices edit the same
/// tags on different nodes, send receipts and typing notifications, and log in and out.
struct Device {
    /// A request to a node. It is retried on other nodes until one completes it.
    struct Request: Hashable, Sendable {
        enum Work: Hashable, Sendable {
            case login
            case logout
            /// Adds a tag to a room's existing tags.
            case tag(ByteString, room: RoomID)
            case receipt(event: EventID, room: RoomID)
            case typing(room: RoomID, milliseconds: UInt64)
            /// Only checks that the access token is valid.
            case checkToken
        }

        var device: Int
        /// The number of the attempt. Responses to abandoned attempts are ignored.
        var number: UInt64
        var user: UserID
        var name: DeviceID
        var home: PartitionID
        /// The MAC of the access token, which is all that the server stores.
        var token: [UInt8]
        var work: Work
        /// The command ID, which stays the same across retries.
        var command: CommandID
        /// The time at which the logout of the token was acknowledged.
        var revokedSince: UInt64?
    }

    enum DeviceLoginState {
        case loggedOut
        case loggedIn
    }

    let number: Int
    /// The number of the client that owns the account.
    let owner: Int
    let name: DeviceID
    var loginState = DeviceLoginState.loggedOut
    var request: Request?
    /// The number of logins. Each login has a different token.
    var logins: UInt64 = 0
    private(set) var requests: UInt64 = 0

    init(_ number: Int, owner: Int) {
        self.number = number
        self.owner = owner
        name = DeviceID(trusted: "E\(number)")
    }

    /// Starts a new request.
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

/// A node's response to a device request.
struct DeviceResponse: Sendable {
    enum Result: Sendable {
        case done
        /// The access token is not valid.
        case unknownToken
        /// The request had no effect, or its outcome is unknown.
        case unavailable
        case refused(MatrixError)
    }

    var request: Device.Request
    var result: Result
}

/// All additional devices, and the changes that were acknowledged to them.
struct Devices {
    var all: [Device]
    private var random: RandomStreams
    /// Requests whose tokens have been logged out.
    var revoked: [Device.Request] = []
    /// The acknowledged tags, by user and room.
    var tags: [UserID: [RoomID: Set<ByteString>]] = [:]
    /// The events for which each user sent an acknowledged read receipt, by room.
    var receipts: [UserID: [RoomID: [EventID]]] = [:]
    /// The time by which all typing notifications have expired.
    var typingEnds: UInt64 = 0

    /// Creates two devices each for a few of the users.
    init(clients: Int, _ random: RandomStreams) {
        self.random = random
        all = (0..<max(2, clients / 3) * 2).map { Device($0, owner: $0 / 2) }
    }

    mutating func anyNode(of present: [Int]) -> Int { random.one(of: present) }

    mutating func pause() -> UInt64 { Span.milliseconds(random.within(200...2_000)) }

    func isIdle(at time: UInt64) -> Bool {
        time > typingEnds && all.allSatisfy { $0.request == nil }
    }

    /// Occasionally returns a request with a revoked token.
    mutating func anyRevokedToken() -> Device.Request? {
        guard !revoked.isEmpty, random.happens(.perMille(300)) else { return nil }
        return revoked[revoked.count - 1 - random.below(min(3, revoked.count))]
    }

    mutating func nextWork(of device: Device, _ client: Client) -> Device.Request.Work {
        guard device.loginState == .loggedIn else { return .login }
        let rooms = client.syncClient?.rooms.filter { !$0.value.events.isEmpty } ?? [:]
        let room = rooms.isEmpty ? nil : random.one(of: rooms.keys.sorted())
        guard let room, let event = rooms[room]?.events.last else { return .checkToken }
        switch random.below(100) as Int {
        case 0..<15: return .logout
        case 15..<45: return .tag("u.\(device.number).\(device.requests)", room: room)
        case 45..<65: return .receipt(event: event, room: room)
        case 65..<85: return .typing(room: room, milliseconds: random.within(500...3_000))
        default: return .checkToken
        }
    }
}
