import Simulator
import Testing

/// These tests cover the simulator itself. `test_simulation.py` runs it with many seeds.
@Suite("Simulated clusters")
struct SimulationTests {
    private func run(
        _ seed: UInt64,
        seconds: UInt64 = 20,
        nodes: Int = 3,
        members: Bool = false
    ) throws -> SimulationReport {
        var options = SimulationOptions(seed: seed)
        options.seconds = seconds
        options.nodes = nodes
        options.changeMembers(members)
        let simulation = try Simulation(options)
        try simulation.run()
        return simulation.report
    }

    @Test("The same seed produces the same run, event for event")
    func determinism() throws {
        let first = try run(7)
        let second = try run(7)
        #expect(first.fingerprint == second.fingerprint)
        #expect(first.events == second.events)
        #expect(try run(8).fingerprint != first.fingerprint)
    }

    @Test(
        "A simulated cluster upholds its guarantees under faults",
        arguments: [1, 2, 3] as [UInt64]
    )
    func guarantees(seed: UInt64) throws {
        let report = try run(seed)
        #expect(report.isSettled)
        #expect(report.requests > 0)
        #expect(report.snapshots > 0)
        #expect(report.deliveryCursors > 0)
    }

    @Test(
        "A simulated cluster upholds its guarantees while nodes join and leave",
        arguments: [1, 3]
    )
    func members(initialNodes: Int) throws {
        #expect(try run(5, seconds: 40, nodes: initialNodes, members: true).isSettled)
    }

    @Test("A simulated single node loses no data under faults")
    func singleNode() throws {
        #expect(try run(4, nodes: 1).isSettled)
    }

    @Test(
        "A simulated cluster with regions serves local reads and regional rooms under faults",
        arguments: [RegionLayout.threeAndOne, .oneInEach]
    )
    func regions(layout: RegionLayout) throws {
        var options = SimulationOptions(seed: 1)
        options.seconds = 15
        options.useRegions(layout)
        let simulation = try Simulation(options)
        try simulation.run()
        #expect(simulation.report.localReads > 0)
        #expect(simulation.report.regionalWrites > 0)
    }
}
