import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Raft

/// One person with one device. They do one thing after the other, and repeat it under the same command
/// ID until they are told what became of it.
struct Client {
    let number: Int
    let user: UserID
    let device: DeviceID
    /// Whom it talks to. Another one after each failure; where it roams, after each request too.
    var node: Int
    /// Their own key, once they have an account.
    var keyID: UInt64?
    /// Whether their account was acknowledged.
    var hasAccount = false
    /// Since when they may have other keys than others know of; nil before they published any.
    var keysSince: UInt64?
    /// Rooms they are in, by number.
    var rooms: [Int] = []
    var errand: Errand?
    /// What their device was told, once they have an account.
    var follower: Follower?
    /// What they do now is the last thing.
    var isDone = false
    /// How many things they have set out to do.
    private(set) var errands: UInt64 = 0
    private var attempts: UInt64 = 0

    init(_ number: Int, node: Int) {
        self.number = number
        self.node = node
        user = UserID(trusted: "@u\(number):sim.example")
        device = DeviceID(trusted: "D\(number)")
    }

    /// Something under way.
    struct Errand {
        let goal: Goal
        let command: Command
        let partition: PartitionID
        let began: UInt64
        /// When a node got it last, and in which term the partition was led then.
        var asked: UInt64 = 0
        var reign: Term?
        /// Answers to earlier attempts may come late: they count for nothing.
        fileprivate(set) var attempt: UInt64 = 0
        /// Whether the last attempt is with a node right now.
        var isAtNode = false
    }

    enum Goal: Hashable {
        case account
        case alias(RoomAlias)
        case room(Int)
        case join(Int)
        case message(room: Int, text: String)
        case profile
        case accountData
        /// Publishes other keys than before, and some to be handed out.
        case keys
        /// Is handed a key of somebody's device.
        case claim(of: Int)
        /// Writes to somebody's device.
        case letter(to: Int, number: UInt64)
    }

    /// Numbers the next attempt. No other of this client has it, whatever the errand.
    mutating func tryAgain() {
        attempts += 1
        errand?.attempt = attempts
        errand?.isAtNode = false
    }

    /// A command with an ID that no other errand has.
    mutating func begin(
        _ goal: Goal,
        _ action: Command.Action,
        in partition: PartitionID,
        at moment: UInt64
    ) {
        errands += 1
        // The first bits decide when an answer is swept: they are spread as hashes are.
        let spread = (UInt64(number) << 32 | errands) &* 0x9E37_79B9_7F4A_7C15
        errand = Errand(
            goal: goal,
            command: Command(
                id: CommandID(high: spread, low: UInt64(number) << 32 | errands),
                answerLifetime: Command.clientLifetime,
                action: action
            ),
            partition: partition,
            began: moment
        )
    }
}

/// What was acknowledged, for the accounts at the end.
struct Acknowledged {
    let command: CommandID
    let goal: Client.Goal
    let partition: PartitionID
    let answer: CommandAnswer
    let began: UInt64
    let ended: UInt64
}
