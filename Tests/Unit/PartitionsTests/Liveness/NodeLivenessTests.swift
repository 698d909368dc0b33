import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of how nodes grant, withdraw and rely on support.
@Suite("Support between nodes")
struct NodeLivenessTests {
    @Test("A node never relies on support that has been withdrawn in true time")
    func grantsAreHonoured() throws {
        var held = 0
        for seed in 0..<40 as Range<UInt64> {
            var world = LivenessWorld(3 + Int(seed % 3), seed: seed)
            world.loss = seed % 4 * 10
            world.delayMaxSteps = [1, 20, 400][Int(seed % 3)]
            let count = world.nodes.count
            do {
                for _ in 0..<150 {
                    let index = world.pick(count)
                    let link = [index, world.pick(count)]
                    switch world.pick(6) {
                    case 0: world.cuts.formSymmetricDifference([link])
                    case 1: world.nodes[index].isPaused.toggle()
                    case 2 where world.nodes[index].isUp: world.crash(index)
                    case 3: world.nodes[index].diskHangs.toggle()
                    default: if !world.nodes[index].isUp { world.start(index) }
                    }
                    try world.run(milliseconds: UInt64(world.pick(1_000)))
                }
            } catch let broken as LivenessWorld.Broken {
                throw LivenessWorld.Broken(description: "seed \(seed): \(broken)")
            }
            held += world.checkedGrants
        }
        #expect(held > 100_000, "there was something to keep")
    }

    @Test("Connected nodes support each other within a second and without interruption")
    func healthy() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        let epochs = world.nodes.map(\.support.given)
        for _ in 0..<2_000 {
            try world.pass()
            for index in 0..<3 {
                for other in 0..<3 where other != index { #expect(world.relies(index, on: other)) }
            }
        }
        #expect(world.nodes.map(\.support.given) == epochs, "nothing was withdrawn meanwhile")
    }

    @Test("A node that can send but not receive is supported but cannot rely on it")
    func cannotReceive() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.cuts = [[1, 0], [2, 0]]
        try world.run(milliseconds: 2_000)
        #expect(world.supports(1, 0) && world.supports(2, 0))
        #expect(!world.relies(0, on: 1) && !world.relies(0, on: 2))
    }

    @Test("A node whose disk hangs loses its support and declares the disk dead after 20 s")
    func hungDisk() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.nodes[0].diskHangs = true
        try world.run(milliseconds: 1_900)
        #expect(!world.supports(1, 0) && !world.supports(2, 0))
        #expect(!world.relies(0, on: 1) && !world.relies(0, on: 2))
        #expect(world.supports(0, 1), "what it promises needs no disk")

        // Time during which the process is paused does not count against the disk.
        world.nodes[0].isPaused = true
        try world.run(milliseconds: 30_000)
        world.nodes[0].isPaused = false
        try world.run(milliseconds: 15_000)
        #expect(!world.nodes[0].diskIsDead)
        try world.run(milliseconds: 5_000)
        #expect(world.nodes[0].diskIsDead)

        world.nodes[0].diskHangs = false
        try world.run(milliseconds: 100)
        #expect(world.supports(1, 0) && world.relies(0, on: 1))
    }

    @Test("A node whose scheduler hangs stops requesting support after 5 s and fails after 20 s")
    func hungScheduler() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.nodes[0].schedulerHangs = true
        try world.run(milliseconds: 4_900)
        #expect(world.supports(1, 0) && world.relies(0, on: 1), "much to do is no reason")
        try world.run(milliseconds: 2_000)
        #expect(!world.supports(1, 0) && !world.supports(2, 0))
        #expect(!world.relies(0, on: 1) && !world.relies(0, on: 2))

        // Time during which the process is paused does not count against the scheduler.
        world.nodes[0].isPaused = true
        try world.run(milliseconds: 30_000)
        world.nodes[0].isPaused = false
        try world.run(milliseconds: 11_000)
        #expect(!world.nodes[0].schedulerIsDead)
        try world.run(milliseconds: 3_000)
        #expect(world.nodes[0].schedulerIsDead)

        world.nodes[0].schedulerHangs = false
        try world.run(milliseconds: 600)
        #expect(!world.nodes[0].schedulerIsDead && world.supports(1, 0) && world.relies(0, on: 1))
    }

    @Test("A machine that was suspended with its clock does not rely on earlier support")
    func suspended() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        #expect(world.relies(0, on: 1))
        world.suspend(0)
        try world.run(milliseconds: 10_000)
        world.cuts = [[0, 1], [0, 2]]
        world.resume(0)
        // Every step checks the grants that the node relies on against the other nodes' state.
        try world.run(milliseconds: 1_000)
        #expect(!world.relies(0, on: 1))
        world.cuts = []
        try world.run(milliseconds: 1_000)
        #expect(world.relies(0, on: 1))
    }

    @Test("A node without peers sends nothing, requests no disk sync and sets no timer")
    func alone() {
        var liveness = NodeLiveness(NodeID(1), bootEpoch: 1)
        #expect(liveness.due == .distantFuture)
        let output = liveness.run(
            [.peers([NodeID(1)])],
            now: MonotonicTime(nanoseconds: 5),
            wallTime: .zero,
            syncs: 0,
            steps: 0
        )
        #expect(output.messages.isEmpty && !output.needsDiskProbe && output.support == nil)
        #expect(liveness.due == .distantFuture)
    }

    @Test("A node whose process has exited loses support and regains it with a new request")
    func ended() throws {
        var liveness = NodeLiveness(NodeID(1), bootEpoch: 1)
        func given(_ input: LivenessInput) -> [NodeSupport.Given]? {
            liveness.run(
                [input],
                now: MonotonicTime(nanoseconds: 5),
                wallTime: .zero,
                syncs: 0,
                steps: 0
            ).support?.given
        }
        func request(at time: UInt64) -> LivenessInput {
            .message(
                .request(
                    SupportRequest(
                        from: NodeID(2),
                        bootEpoch: 1,
                        sentNanoseconds: MonotonicTime(nanoseconds: time),
                        nanoseconds: 1_000_000_000
                    )
                )
            )
        }
        let first = try #require(given(request(at: 1))?.first)
        #expect(given(.ended(NodeID(3))) == nil)
        #expect(given(.ended(NodeID(2))) == [])
        // A request that was sent before the process exited is ignored.
        #expect(given(request(at: 1)) == nil)
        let second = try #require(given(request(at: 2))?.first)
        #expect(second.to == first.to && second.epoch > first.epoch)
    }

    @Test("A node with an outdated boot epoch gets no support and is notified of the rollback")
    func rolledBack() throws {
        var world = LivenessWorld(3)
        world.crash(0)
        world.start(0)
        try world.run(milliseconds: 1_000)
        #expect(world.supports(1, 0) && world.nodes[0].laterBootEpoch == nil)
        world.crash(0)
        world.nodes[0].bootEpoch = 0
        world.start(0)
        try world.run(milliseconds: 2_000)
        #expect(!world.supports(1, 0))
        #expect(world.nodes[0].laterBootEpoch == 2)
    }

    @Test("A node started from a copy of its disks is detected even with a higher boot epoch")
    func copiedDisks() {
        func request(
            _ bootEpoch: UInt64,
            found: UInt64,
            floor: UInt64,
            at time: UInt64,
            begun: WallTime = .zero
        ) -> [LivenessInput] {
            let request = SupportRequest(
                from: NodeID(2),
                bootEpoch: bootEpoch,
                bootTime: begun,
                sentNanoseconds: MonotonicTime(nanoseconds: time),
                nanoseconds: 1_000_000_000,
                foundFloor: HybridTimestamp(found),
                floor: HybridTimestamp(floor)
            )
            return [.message(.request(request))]
        }
        var liveness = NodeLiveness(NodeID(1), bootEpoch: 1)
        func response(_ inputs: [LivenessInput]) -> SupportResponse? {
            let output = liveness.run(
                inputs,
                now: MonotonicTime(nanoseconds: 5),
                wallTime: .zero,
                syncs: 0,
                steps: 0
            )
            guard case .response(let response)? = output.messages.first?.message else { return nil }
            return response
        }
        #expect(response(request(3, found: 10, floor: 10, at: 1))?.nanoseconds == 1_000_000_000)
        #expect(response(request(3, found: 10, floor: 50, at: 2))?.bootEpoch == 3)
        // The disks were copied at floor 30. The node starts with the next boot epoch, and with the
        // known one.
        for bootEpoch in [4, 3] as [UInt64] {
            let rejection = response(request(bootEpoch, found: 30, floor: 30, at: 3))
            #expect(rejection?.nanoseconds == 0)
            #expect(rejection?.bootEpoch == bootEpoch + 1)
        }
        // The disks were copied before the known start, which had not written anything yet.
        #expect(response(request(3, found: 10, floor: 10, at: 4, begun: 9))?.bootEpoch == 4)
        // The node is supported on its own disks and on empty ones.
        #expect(response(request(4, found: 60, floor: 60, at: 4))?.nanoseconds == 1_000_000_000)
        let beginning = NodeLiveness.beginning(now: 1).raw
        #expect(
            response(request(1, found: beginning, floor: 0, at: 5))?.nanoseconds == 1_000_000_000
        )
    }
}
