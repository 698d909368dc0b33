import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests of the names that a device's claimed one-time keys leave behind.
@Suite("Names of one-time keys")
struct OneTimeKeyNameTests {
    @Test("Small uploads forget the oldest names occasionally, and always recognise a recent one")
    func occasionalScans() throws {
        var leader = try Leader(withAccount: alice)
        let login = AddDevice(userID: alice, deviceID: "D", tokenMAC: [1], displayName: nil)
        _ = try leader.run(.addDevice(login))
        func upload(_ numbers: Range<Int>) throws -> DeviceKeysUploaded? {
            let keys = numbers.map { NamedKey(name: "a:\($0)", content: Array("{}".utf8)) }
            let command = UploadKeys(userID: alice, deviceID: "D", oneTime: keys)
            for case .deviceKeysUploaded(let fact) in try leader.run(.uploadKeys(command)).facts
                ?? []
            {
                return fact
            }
            return nil
        }
        func removeUnclaimed() throws {
            let voided = OneTimeKeysVoided(userID: alice, devices: [.init("D", last: nil)])
            try leader.record([.oneTimeKeysVoided(voided)])
        }
        _ = try upload(0..<500)
        var forgotten: [[ByteString]] = []
        for first in stride(from: 500, to: 900, by: 8) {
            try removeUnclaimed()
            #expect(try upload(first - 8..<first) == nil)
            forgotten.append(try #require(try upload(first..<first + 8)).forgotten)
        }
        let scans = forgotten.filter { !$0.isEmpty }
        #expect((1...20).contains(scans.count))
        #expect(scans.joined().allSatisfy { Int($0.raw.dropFirst(2))! < 400 })
    }
}
