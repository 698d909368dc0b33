import Homeserver
import MatrixModel
import MatrixRules
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The kinds of activity without which a run with conversations would prove nothing.
package enum SyncActivity: String, CaseIterable, Sendable {
    case comparison = "compared responses"
    case cachedSection = "cached sections"
    case backgroundResponse = "responses from the background queue"
    case overtaking = "events that overtook the queue"
    case timeout = "timeouts"
    case privateReceipt = "private receipts"
    case threadedReceipt = "threaded receipts"
}

/// The state of the workload of conversations.
struct ConversationWorkload {
    /// A reader, and the process and time at which its last poll started.
    struct Connection {
        let reader: CheckedReader
        var node = 0
        var epoch: UInt64 = 0
        var began: UInt64 = 0
    }

    var random: RandomStreams
    var connections: [Connection] = []
    /// The counters of all processes that have served reads.
    var counters: [SyncCounters] = []

    /// Creates two readers for each user.
    init(_ random: RandomStreams) {
        self.random = random
        let styles = CheckedReader.Style.draw(&self.random)
        connections = (0..<Conversation.users.count * 2).map { number in
            let requester = Requester(
                userID: Conversation.users[number / 2],
                deviceID: DeviceID(trusted: "R\(number % 2)")
            )
            return Connection(reader: CheckedReader(requester, styles[number % styles.count]))
        }
    }

    var activity: [SyncActivity: Int] {
        let served: [[SyncActivity: Int]] = counters.map {
            [
                .cachedSection: $0.sections(.cache), .timeout: $0.responses(.timeout),
                .backgroundResponse: $0.responses(.background),
            ]
        }
        return (served + connections.map(\.reader.activity))
            .reduce([:]) { $0.merging($1, uniquingKeysWith: +) }
    }
}

/// The workload of conversations, which checks the room cache and the background queue. Its
/// commands are not retried, and they may be rejected.
extension Simulation {
    /// The longest timeout of a poll, plus the time for its read barriers.
    private static var pollLimit: UInt64 { Span.seconds(15) }

    /// Checks and renews the long polls, and lets one user act on any node.
    func runConversations() throws {
        guard !isHealed else { return }
        // Polls time out during the long pauses.
        let longest: UInt64 = conversations.random.happens(.perMille(30)) ? 1_500 : 80
        events.add(.conversations, at: now + conversations.random.below(Span.milliseconds(longest)))
        for reader in conversations.connections.indices { try advanceReader(reader) }
        let number = conversations.random.one(of: present)
        guard let process = nodes[number].process, let service = process.readPath?.service,
            nodes[number].pausedUntil <= now
        else { return }
        // A read fails while the node lacks a partition, a key or the event for a receipt.
        try? converse(on: process.node, service)
        try take(process.takeOutput(), from: number)
        wake(number)
    }

    private func advanceReader(_ number: Int) throws {
        var connection = conversations.connections[number]
        let previous = nodes[connection.node]
        if connection.reader.isPolling, previous.processEpoch == connection.epoch,
            let readPath = previous.process?.readPath
        {
            guard now < max(connection.began, previous.pausedUntil) + Self.pollLimit else {
                throw Violation(
                    "every change arrives by the poll's timeout",
                    "node \(previous.id) never responded to \(connection.reader.requester.userID)"
                )
            }
            guard readPath.areAllPollsWaiting, conversations.random.happens(.perMille(300)) else {
                return
            }
            return try connection.reader.checkWaitingPoll(readPath.service)
        }
        // A reader that returns late receives several changes in one response.
        guard conversations.random.happens(.perMille(number < 9 ? 600 : 100)) else { return }
        if !previous.isUp || conversations.random.happens(.perMille(30)) {
            connection.node = conversations.random.one(of: present)
        }
        let node = nodes[connection.node]
        guard let readPath = node.process?.readPath, node.pausedUntil <= now else { return }
        (connection.epoch, connection.began) = (node.processEpoch, now)
        conversations.connections[number] = connection
        let timeout: UInt64 = conversations.random.one(of: [100, 500, 5_000])
        try connection.reader.poll(readPath, timeout: timeout)
        // Unlike an iteration, a job collects the output even if the Raft scheduler hangs.
        try run({}, connection.node, node.processEpoch)
        wake(connection.node)
    }

    /// Performs one action of a user, or creates what that action lacks.
    private func converse(on node: Node<SimulatedStore>, _ service: ReadService) throws {
        var random = conversations.random
        defer { conversations.random = random }
        let (user, room) = (random.one(of: Conversation.users), random.one(of: Conversation.rooms))
        let view = service.localView()
        func submit(_ action: Command.Action, to partition: PartitionID) {
            let command = Command(
                id: node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            node.submit(command, to: partition) { _ in }
        }
        func send(_ draft: EventIntent, as sender: Member) {
            let event = SendEvent(
                roomID: room,
                sender: sender.userID,
                senderKeyID: sender.keyID,
                deviceID: DeviceID(trusted: "R0"),
                transactionID: "t\(now)",
                draft: draft,
                returnsRoomID: false
            )
            let backdated = SendBackdatedEvent(event, at: .zero)
            let isBackdated = now % 7 == 0
            submit(
                isBackdated ? .sendBackdatedEvent(backdated) : .sendEvent(event),
                to: map.partition(of: room)
            )
        }
        let owner = try view.account(Conversation.users[0])?.member()
        guard let owner, let member = try view.account(user)?.member() else {
            let account = CreateAccount(
                userID: owner == nil ? Conversation.users[0] : user,
                passwordHash: "",
                isAdministrator: false,
                device: nil
            )
            return submit(.createAccount(account), to: partition(of: account.userID))
        }
        guard let recent = retention.rooms[room]?.events.suffix(5) else {
            let creation = Population.creation(of: room, by: owner)
            return submit(.createRoom(creation), to: map.partition(of: room))
        }
        let name = Conversation.names[Int(now) % Conversation.names.count]
        guard try view.room(room)?.membership(of: user) == .join else {
            return send(Conversation.membership("join", of: user, name: name), as: member)
        }
        let target = random.one(of: Array(recent)).event
        switch random.below(100) as Int {
        case 0..<30: send(Conversation.anyMessage(about: target.eventID, &random), as: member)
        case 30..<35: send(Conversation.anyState(&random), as: owner)
        case 35: send(Conversation.membership("join", of: user, name: name), as: member)
        case 36:
            let preference = Conversation.anyPreference(of: user, &random)
            submit(.setAccountData(preference), to: partition(of: user))
        case 37..<60:
            let end = node.time.wall().adding(milliseconds: random.within(300...3_000))
            try service.setTyping(user, in: room, until: random.one(of: [end, end, nil]))
        default:
            let root = target.relation.flatMap { $0.kind == "m.thread" ? $0.eventID : nil }
            let thread: ByteString = random.one(of: ["", root.map { ByteString($0) } ?? "main"])
            let receipt = Receipt(
                userID: user,
                type: random.one(of: ["m.read", "m.read", "m.read.private"]),
                thread: thread,
                eventID: target.eventID,
                position: try view.receiptTarget(
                    roomID: room,
                    eventID: target.eventID,
                    thread: thread,
                    by: Requester(userID: user, deviceID: DeviceID(trusted: "R0"))
                ),
                timestamp: node.time.wall()
            )
            let receipts = ReceiptsSet(roomID: room, receipts: [receipt])
            node.submit(receipts, to: map.partition(of: room)) { _ in }
        }
    }
}
