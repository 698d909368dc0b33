import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("What a leader remembers of those who are written to")
struct RecipientTests {
    private func login(_ device: DeviceID) -> Command.Action {
        .addDevice(
            AddDevice(
                userID: alice,
                deviceID: device,
                tokenMAC: Array(device.utf8),
                displayName: nil
            )
        )
    }

    private func send(
        _ content: String = "{}",
        to devices: DeviceID...,
        count: Int = 1
    ) -> Command.Action {
        let messages = devices.flatMap {
            Array(
                repeating: SendToDevice.Message(deviceID: $0, content: Array(content.utf8)),
                count: count
            )
        }
        return .sendToDevice(
            SendToDevice(sender: "@b:t", target: alice, type: "t", messages: messages)
        )
    }

    private let logout = Command.Action.removeDevices(
        RemoveDevices(userID: alice, deviceIDs: ["D"])
    )

    private func facts(_ decision: Decision) throws -> [Fact] {
        guard case .append(let facts, _) = decision else { throw MatrixError.notFound() }
        return facts
    }

    /// To whom an outcome brings messages.
    private func told(_ outcome: Leader.Outcome) -> [DeviceID] {
        (outcome.facts ?? []).flatMap { fact -> [DeviceID] in
            guard case .toDeviceSent(let sent) = fact else { return [] }
            return sent.deliveries.flatMap(\.deviceIDs)
        }
    }

    @Test("A device that logs out is not written to any more, and one that logs in is at once")
    func devices() throws {
        var leader = try Leader(withAccount: alice)
        #expect(told(try leader.run(send(to: "D"))) == [])
        _ = try leader.run(login("D"))
        _ = try leader.run(login("E"))
        for _ in 0..<3 { #expect(told(try leader.run(send(to: "D", "E", "F"))) == ["D", "E"]) }
        _ = try leader.run(logout)
        for _ in 0..<3 { #expect(told(try leader.run(send(to: "D", "E"))) == ["E"]) }
        _ = try leader.run(login("D"))
        #expect(told(try leader.run(send(to: "D", "E"))) == ["D", "E"])
        #expect(try leader.reader.deviceTally(alice, "D").waiting == 1)
    }

    @Test("Who writes while a device logs out does not have it remembered")
    func meanwhile() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        _ = try leader.run(send(to: "D"))
        let removed = try facts(try leader.decide(logout))
        let sent = try facts(try leader.decide(send(to: "D")))
        try leader.record(removed)
        try leader.record(sent)
        #expect(told(try leader.run(send(to: "D"))) == [])
        var left = 0
        try leader.reader.toDevice(alice, "D") { _, _ in
            left += 1
            return true
        }
        #expect(left == 0)
    }

    @Test("An account that ended is not written to any more")
    func ended() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        #expect(told(try leader.run(send(to: "D"))) == ["D"])
        _ = try leader.run(.deactivateAccount(DeactivateAccount(userID: alice, erase: false)))
        #expect(try leader.run(send(to: "D", "*")).facts == nil)
    }

    @Test("A leader that remembers an inbox notices when it is full, and when it is not any more")
    func bytes() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        let large = "{\"a\":\"\(String(repeating: "x", count: 60_000))\"}"
        func run() throws -> Int {
            var dropped = 0
            for fact in try leader.run(send(large, to: "D", count: 50)).facts ?? [] {
                if case .toDeviceSent(let sent) = fact { dropped += sent.dropped.count }
            }
            return dropped
        }
        // Seven times three megabytes are more than twenty.
        for _ in 0..<7 { #expect(try run() == 0) }
        #expect(try run() == 350)
        #expect(try leader.reader.deviceTally(alice, "D").waiting == 50)
        #expect(try run() == 0)
    }

    @Test("Messages are taken once, with others among them that stay")
    func taken() throws {
        var leader = try Leader(withAccount: alice)
        _ = try leader.run(login("D"))
        for _ in 0..<6 { _ = try leader.run(send(to: "D")) }
        func places() throws -> [ToDevicePlace] {
            var places: [ToDevicePlace] = []
            try leader.reader.toDevice(alice, "D") { position, _ in
                places.append(ToDevicePlace(deviceID: "D", position: position))
                return true
            }
            return places
        }
        let all = try places()
        let some = [all[0], all[2], all[3], all[3]]
        let take = Command.Action.takeToDevice(TakeToDevice(userID: alice, places: some))
        let bytes = try leader.reader.deviceTally(alice, "D").waitingBytes
        #expect(try leader.run(take).facts != nil)
        #expect(try leader.run(take).facts == nil)
        // By somebody who did not know yet.
        try leader.record([.toDeviceTaken(ToDeviceTaken(userID: alice, places: some))])
        #expect(try places() == [all[1], all[4], all[5]])
        let tally = try leader.reader.deviceTally(alice, "D")
        #expect(tally.waiting == 3)
        #expect(tally.waitingBytes == bytes / 2)
    }
}
