import Configuration
import Homeserver
import Partitions
import Testing

/// Pure modules cannot import `Configuration`, so their tests rely on these copies of its defaults.
@Suite("Defaults of the pure modules")
struct DefaultSettingsTests {
    @Test("The account limits and the scheduler's intervals default to the values that ship")
    func shippedValues() {
        let (shipped, accounts, scheduler) = (Configuration(), AccountLimits(), SchedulerSettings())
        let testing = shipped.testing
        #expect(accounts.devices == shipped.limits.devicesPerUser)
        #expect(accounts.filters == shipped.limits.filtersPerUser)
        #expect(Int(accounts.mediaBytes) == shipped.media.bytesPerUser)
        #expect(Int(accounts.resultMilliseconds) == testing.commandResultSeconds * 1_000)
        #expect(Int(scheduler.balanceTicks) == testing.balanceSeconds * 10)
        #expect(scheduler.snapshots.logBytes == testing.snapshotLogBytes)
        #expect(scheduler.snapshots.intervalSeconds == testing.snapshotIntervalSeconds)
        #expect(scheduler.snapshots.truncationWaitSeconds == testing.truncationWaitSeconds)
    }
}
