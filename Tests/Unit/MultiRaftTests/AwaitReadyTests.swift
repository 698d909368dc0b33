import Partitions
import Primitives
import Testing

@Suite struct AwaitReadyTests {
    private struct Failure: Error {}

    @Test("The wait for a replica succeeds only if it is in service", arguments: [false, true])
    func outcome(hasFailed: Bool) throws {
        var fixture = try SchedulerFixture()
        let partition = SchedulerFixture.partition
        let fault = try #require(PartitionFault(Failure(), in: partition))
        if hasFailed { fixture.scheduler.refuse(fault) }
        let output = try fixture.run([.awaitReady([partition], token: 7)])
        var failures: [Bool] = []
        for case .read(token: 7, let index) in output.responses { failures.append(index == nil) }
        #expect(failures == [hasFailed])
    }
}
