import Homeserver
import MatrixModel
import Primitives
import Projections
import Raft

/// A simulated user with one device. The client runs one operation at a time and retries it with
/// the same command ID until it receives a result.
struct Client {
    let number: Int
    let user: UserID
    let device: DeviceID
    /// The node that receives the requests. It changes after each failure, and after each request
    /// if the client roams.
    var node: Int
    /// The ID of the user key, once the account exists.
    var keyID: UInt64?
    /// Whether the creation of the account was acknowledged.
    var hasAccount = false
    /// Whether the recovery of a region has removed the device, and the user must log in again.
    var isSignedOut = false
    /// The start of the last acknowledged key upload, after which other users' copies may be stale.
    /// Nil before the first upload.
    var keysSince: UInt64?
    /// The numbers of the joined rooms.
    var rooms: [Int] = []
    var operation: ClientOperation?
    /// The `/sync` state of the device, once the account exists.
    var syncClient: SimulatedSyncClient?
    /// Whether the current operation is the client's last.
    var isDone = false
    /// The number of operations started.
    private(set) var operationCount: UInt64 = 0
    private var attempts: UInt64 = 0

    init(_ number: Int, node: Int) {
        self.number = number
        self.node = node
        user = UserID(trusted: "@u\(number):sim.example")
        device = DeviceID(trusted: "D\(number)")
    }

    /// An operation in flight.
    struct ClientOperation {
        let goal: Goal
        let command: Command
        let partition: PartitionID
        let began: UInt64
        /// The time at which a node last received the command. `leaderTerm` is the term of the
        /// partition's leader at that time.
        var submittedAt: UInt64 = 0
        var leaderTerm: Term?
        /// The number of the current attempt. Late responses to earlier attempts are ignored.
        fileprivate(set) var attempt: UInt64 = 0
        /// Whether a node is processing the current attempt.
        var isAtNode = false
    }

    enum Goal: Hashable {
        case account
        case login
        case alias(RoomAlias)
        case room(Int)
        case join(Int)
        case message(room: Int, text: String)
        case profile
        case accountData
        /// Publishes new device keys and some one-time keys.
        case keys
        /// Claims a one-time key of a client's device.
        case claim(of: Int)
        /// Sends a to-device message to a client's device.
        case toDeviceMessage(to: Int, number: UInt64)
    }

    /// Assigns a number to the next attempt. The number is unique across all operations of this
    /// client.
    mutating func startAttempt() {
        attempts += 1
        operation?.attempt = attempts
        operation?.isAtNode = false
    }

    /// Starts an operation with a unique command ID.
    mutating func begin(
        _ goal: Goal,
        _ action: Command.Action,
        in partition: PartitionID,
        at time: UInt64
    ) {
        operationCount += 1
        // The leading bits determine when the stored result is swept, so they are distributed like
        // a hash.
        let spread = (UInt64(number) << 32 | operationCount) &* 0x9E37_79B9_7F4A_7C15
        operation = ClientOperation(
            goal: goal,
            command: Command(
                id: CommandID(high: spread, low: UInt64(number) << 32 | operationCount),
                resultLifetime: Command.clientLifetime,
                action: action
            ),
            partition: partition,
            began: time
        )
    }
}

/// A command that was acknowledged to a client, kept for the final checks.
struct AcknowledgedCommand {
    let client: Int
    let command: CommandID
    let goal: Client.Goal
    let partition: PartitionID
    let result: CommandResult
    let began: UInt64
    let ended: UInt64
}
