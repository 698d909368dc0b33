import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

/// Tests the collection of acknowledged to-device messages.
@Suite("Acknowledgements of to-device messages")
struct ToDeviceCleanerTests {
    /// A timer that fires when the test says so, and a record of the submitted deletions.
    private final class Host: Sendable {
        let jobs = Mutex<[@Sendable () -> Void]>([])
        let submitted = Mutex<[[Int]]>([])

        func pause(_ cleaner: ToDeviceCleaner) {
            cleaner.pause { [self] _, job in jobs.withLock { $0.append(job) } }
        }

        func fireTimers() { for job in jobs.withLock({ exchange(&$0, with: []) }) { job() } }

        /// Returns the number of messages of each device, for each submission since the last call.
        func take() -> [[Int]] { submitted.withLock { exchange(&$0, with: []) } }
    }

    @Test("The first is submitted at once, and the following ones together after a pause")
    func pause() {
        let host = Host()
        let cleaner = ToDeviceCleaner { deletions, done in
            host.submitted.withLock { $0.append(deletions.map(\.positions.count)) }
            done(Array(deletions.indices))
        }
        host.pause(cleaner)
        let devices = (0..<4).map { Requester(userID: "@u\($0):t", deviceID: "D") }
        func acknowledge(_ count: Int, by number: Int) {
            cleaner.remove((1...count).map { StreamPosition(UInt64($0)) }, of: devices[number])
        }
        acknowledge(1, by: 0)
        #expect(host.take() == [[1]])
        for count in [1, 2, 2] { for number in 1..<4 { acknowledge(count, by: number) } }
        #expect(host.take() == [])
        host.fireTimers()
        #expect(host.take() == [[2, 2, 2]])
        // A full page of a backlog does not wait.
        acknowledge(100, by: 0)
        #expect(host.take() == [[100]])
        host.fireTimers()
        acknowledge(1, by: 2)
        #expect(host.take() == [[1]])
        #expect(cleaner.acknowledged(by: devices[2]) == [StreamPosition(1)])
        host.fireTimers()
        #expect(devices.allSatisfy { cleaner.acknowledged(by: $0).isEmpty })
    }

    @Test("A sync with an earlier token omits an acknowledged message that is still stored")
    func earlierToken() throws {
        let (world, host) = (SyncWorld(), Host())
        host.pause(world.service.toDeviceCleaner)
        let (device, other) = (world.user("@a:t"), world.user("@b:t"))
        // Another device's acknowledgement begins the pause.
        world.service.toDeviceCleaner.remove([StreamPosition(1)], of: other)
        world.addDevice(device)
        let start = try world.sync(device).nextBatch
        func count(since: String?) throws -> Int {
            try world.sync(device, since: since).at("to_device", "events").types.count
        }
        _ = world.sendToDevice(device, from: other.userID)
        let next = try world.sync(device, since: start).nextBatch
        #expect(try count(since: start) == 1)
        #expect(try count(since: next) == 0)
        #expect(try count(since: start) == 0 && count(since: nil) == 0)
        _ = world.sendToDevice(device, from: other.userID)
        #expect(try count(since: start) == 1)
    }
}
