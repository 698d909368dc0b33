import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// A region's partition that sends to-device messages to a user of the home region.
private struct Link {
    static let source = PartitionID(3)
    let recipient = RoomCreation.alice
    let target = PartitionMap(count: 3).partition(of: RoomCreation.alice)
    var host: TestScheduler

    init(_ change: (inout SchedulerSettings) -> Void = { _ in }) throws {
        var settings = SchedulerSettings()
        settings.outboxStalledTicks = 0
        change(&settings)
        host = try TestScheduler(Disks(), seed: 1, shared: target, settings: settings)
        try RoomCreation.account(recipient, on: &host)
        let device = AddDevice(userID: recipient, deviceID: "D", tokenMAC: [1], displayName: nil)
        try perform(.addDevice(device), as: 1_000, in: target)
        try host.settle()
    }

    @discardableResult
    mutating func perform(
        _ action: Command.Action,
        as id: UInt64,
        in partition: PartitionID
    ) throws -> CommandOutcome {
        let command = Command(
            id: CommandID(high: 9, low: id),
            resultLifetime: Command.clientLifetime,
            action: action
        )
        return try host.perform(command, in: partition)
    }

    mutating func cut() { host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) } }

    /// Sends messages whose types and command IDs are `numbers`, and returns their HTTP statuses.
    mutating func send(
        _ numbers: UInt64...,
        from sender: UserID = "@b:t",
        bytes: Int = 10_000
    ) throws -> [Int] {
        let keyID = try RoomCreation.member(recipient, host).keyID
        let message = SendToDevice.Message(
            deviceID: "D",
            content: Array(repeating: 32, count: bytes)
        )
        return try numbers.map { number in
            let send = SendToDevice(
                sender: sender,
                target: recipient,
                type: ByteString(String(number)),
                messages: [message]
            )
            let queued = QueueToDevice(send, for: target, keyID: keyID)
            switch try perform(.queueToDevice(queued), as: number, in: Self.source) {
            case .completed: return 200
            case .rejected(let error): return Int(error.status)
            default: throw TestScheduler.Stuck()
            }
        }
    }

    /// Ends the cut, and returns the types of the messages in the inbox.
    mutating func heal() throws -> [ByteString] {
        host.peers = TestScheduler.agree
        try host.settle()
        var types: [ByteString] = []
        try host.reader(target).toDevice(recipient, "D") { _, row in
            types.append(row.type)
            return true
        }
        return types
    }
}

@Suite("The queue of to-device messages for another region")
struct ToDeviceQueueTests {
    @Test("Messages wait encrypted beyond the outbox's limits, and arrive once and in order")
    func order() throws {
        var link = try Link { ($0.outboxBytesMax, $0.outboxBytesPerAccountMax) = (1, 1) }
        link.cut()
        #expect(try link.send(1, 2, 1, 3) == [200, 200, 200, 200])
        let rows = link.host.reader(Link.source)
        let target = link.host.reader(link.target)
        #expect(try rows.undeliveredCount(ofKind: ToDeviceForwarded.kind, to: target) == 3)
        try rows.outbox { _, _, message in
            #expect(message.count { $0 == 32 } < 1_000)
            return true
        }
        #expect(try link.heal() == ["1", "2", "3"])
    }

    @Test(
        "A sender above a limit can only retry, and does not block other senders",
        arguments: ["sender", "partition", "burst"]
    )
    func quota(limit: String) throws {
        var link = try Link {
            switch limit {
            case "sender": $0.toDeviceQuota.senderBytes = 20_000
            case "partition":
                $0.toDeviceQuota.partitionBytes = 1
                $0.toDeviceQuota.guaranteedBytes = 20_000
            default: ($0.toDeviceQuota.burstBytes, $0.outboxStalledTicks) = (20_000, .max)
            }
        }
        link.host.put(.tick)
        link.cut()
        #expect(try link.send(1, 2, 3, 2) == [200, 200, 503, 200])
        #expect(try link.send(4, from: "@c:t") == [200])
        #expect(try link.heal() == ["1", "2", "4"])
        #expect(try link.send(3) == [200])
    }

    @Test("An oversized message is rejected before it enters the queue")
    func oversized() throws {
        var link = try Link()
        #expect(try link.send(1, bytes: QueueToDevice.bytesMax) == [413])
    }

    @Test(
        "A message for a removed device or a deactivated account leaves the queue",
        arguments: [false, true]
    )
    func removed(deactivates: Bool) throws {
        var link = try Link()
        let removal: Command.Action =
            deactivates
            ? .deactivateAccount(DeactivateAccount(userID: link.recipient, erase: false))
            : .removeDevices(RemoveDevices(userID: link.recipient, deviceIDs: ["D"]))
        try link.perform(removal, as: 1_001, in: link.target)
        #expect(try link.send(1) == [200])
        #expect(try link.heal() == [])
    }
}
