import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

@Suite("Keys from the replica of an unreachable partition")
struct DistantKeyTests {
    private let alice: UserID = "@a:t"

    @Test("A replica returns the fallback key and never a one-time key")
    func fallback() throws {
        var leader = try Leader(withAccount: alice)
        for device: DeviceID in ["D", "E"] {
            let login = AddDevice(
                userID: alice,
                deviceID: device,
                tokenMAC: Array(device.utf8),
                displayName: nil
            )
            _ = try leader.run(.addDevice(login))
            let upload = UploadKeys(
                userID: alice,
                deviceID: device,
                published: [],
                oneTime: [NamedKey(name: "a:once", content: Array("1".utf8))],
                fallbacks: device == "D" ? [NamedKey(name: "a:F", content: Array("2".utf8))] : []
            )
            try #require(try leader.run(.uploadKeys(upload)).facts != nil)
        }
        let claim = ClaimKeys(
            userID: alice,
            requests: [.init(deviceID: "D", algorithm: "a"), .init(deviceID: "E", algorithm: "a")]
        )
        #expect(try claim.fallbackKeys(in: leader.reader) == #"{"D":{"a:F":2}}"#)
    }

    @Test("Only a user whose announced change the replica lacks has newer keys")
    func announcedChange() throws {
        var accounts = try Leader(seed: 1)
        var rooms = try Leader(seed: 1, of: PartitionID(2))
        let users = [alice, "@b:t"]
        for (sequence, user) in zip(UInt64(1)..., users) {
            try rooms.record([
                .outboxReceived(OutboxReceived(source: 1, sequence: sequence)),
                .deviceListReceived(DeviceListReceived(userID: user, sequence: sequence)),
            ])
        }
        for expected in [users, [users[1]], []] {
            #expect(
                try accounts.reader.usersWithNewerKeys(among: users, in: rooms.reader) == expected
            )
            try accounts.record([.outboxQueued(OutboxQueued(target: 2, message: []))])
        }
    }
}
