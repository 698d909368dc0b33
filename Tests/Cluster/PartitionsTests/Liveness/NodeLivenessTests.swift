import Partitions
import Primitives
import TestLiterals
import Testing

@Suite("Support between nodes")
struct NodeLivenessTests {
    @Test("Whoever counts on a promise is right at that moment of true time")
    func promisesAreKept() throws {
        var held = 0
        for seed in 0..<40 as Range<UInt64> {
            var world = LivenessWorld(3 + Int(seed % 3), seed: seed)
            world.loss = seed % 4 * 10
            world.delayMaxSteps = [1, 20, 400][Int(seed % 3)]
            let count = world.nodes.count
            do {
                for _ in 0..<150 {
                    let place = world.pick(count)
                    let link = [place, world.pick(count)]
                    switch world.pick(6) {
                    case 0: world.cuts.formSymmetricDifference([link])
                    case 1: world.nodes[place].isPaused.toggle()
                    case 2 where world.nodes[place].isUp: world.crash(place)
                    case 3: world.nodes[place].diskHangs.toggle()
                    default: if !world.nodes[place].isUp { world.start(place) }
                    }
                    try world.run(milliseconds: UInt64(world.pick(1_000)))
                }
            } catch let broken as LivenessWorld.Broken {
                throw LivenessWorld.Broken(description: "seed \(seed): \(broken)")
            }
            held += world.heldPromises
        }
        #expect(held > 100_000, "there was something to keep")
    }

    @Test("Nodes that hear each other support each other within a second, and go on")
    func healthy() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        let epochs = world.nodes.map(\.support.given)
        for _ in 0..<2_000 {
            try world.pass()
            for place in 0..<3 {
                for other in 0..<3 where other != place { #expect(world.counts(place, on: other)) }
            }
        }
        #expect(world.nodes.map(\.support.given) == epochs, "nothing was withdrawn meanwhile")
    }

    @Test("Who is heard but hears nobody is supported, and cannot count on it")
    func deaf() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.cuts = [[1, 0], [2, 0]]
        try world.run(milliseconds: 2_000)
        #expect(world.supports(1, 0) && world.supports(2, 0))
        #expect(!world.counts(0, on: 1) && !world.counts(0, on: 2))
    }

    @Test("A node whose disk hangs loses its support by itself, and ends after 20 s")
    func hungDisk() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.nodes[0].diskHangs = true
        try world.run(milliseconds: 1_900)
        #expect(!world.supports(1, 0) && !world.supports(2, 0))
        #expect(!world.counts(0, on: 1) && !world.counts(0, on: 2))
        #expect(world.supports(0, 1), "what it promises needs no disk")

        // A process that stands still learns nothing of its disk.
        world.nodes[0].isPaused = true
        try world.run(milliseconds: 30_000)
        world.nodes[0].isPaused = false
        try world.run(milliseconds: 15_000)
        #expect(!world.nodes[0].diskIsDead)
        try world.run(milliseconds: 5_000)
        #expect(world.nodes[0].diskIsDead)

        world.nodes[0].diskHangs = false
        try world.run(milliseconds: 100)
        #expect(world.supports(1, 0) && world.counts(0, on: 1))
    }

    @Test("A node whose host hangs asks for no support after 5 s, and ends after 20 s")
    func hungHost() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        world.nodes[0].hostHangs = true
        try world.run(milliseconds: 4_900)
        #expect(world.supports(1, 0) && world.counts(0, on: 1), "much to do is no reason")
        try world.run(milliseconds: 2_000)
        #expect(!world.supports(1, 0) && !world.supports(2, 0))
        #expect(!world.counts(0, on: 1) && !world.counts(0, on: 2))

        // A process that stands still learns nothing of its host.
        world.nodes[0].isPaused = true
        try world.run(milliseconds: 30_000)
        world.nodes[0].isPaused = false
        try world.run(milliseconds: 11_000)
        #expect(!world.nodes[0].hostIsDead)
        try world.run(milliseconds: 3_000)
        #expect(world.nodes[0].hostIsDead)

        world.nodes[0].hostHangs = false
        try world.run(milliseconds: 600)
        #expect(!world.nodes[0].hostIsDead && world.supports(1, 0) && world.counts(0, on: 1))
    }

    @Test("A machine that stood still, with its clock, counts on no promise from before")
    func suspended() throws {
        var world = LivenessWorld(3)
        try world.run(milliseconds: 1_000)
        #expect(world.counts(0, on: 1))
        world.suspend(0)
        try world.run(milliseconds: 10_000)
        world.cuts = [[0, 1], [0, 2]]
        world.resume(0)
        // Any promise that it counts on is held against what the others know.
        try world.run(milliseconds: 1_000)
        #expect(!world.counts(0, on: 1))
        world.cuts = []
        try world.run(milliseconds: 1_000)
        #expect(world.counts(0, on: 1))
    }

    @Test("A node without peers says nothing, asks its disk for nothing, and sleeps")
    func alone() {
        var liveness = NodeLiveness(NodeID(1), life: 1)
        #expect(liveness.due == .distantFuture)
        let output = liveness.run(
            [.peers([NodeID(1)])],
            now: MonotonicTime(nanoseconds: 5),
            wallTime: .zero,
            syncs: 0,
            steps: 0
        )
        #expect(output.messages.isEmpty && !output.asksDisk && output.support == nil)
        #expect(liveness.due == .distantFuture)
    }

    @Test("Whose process has ended is supported no more, and is again once it asks")
    func ended() throws {
        var liveness = NodeLiveness(NodeID(1), life: 1)
        func given(_ input: LivenessInput) -> [NodeSupport.Given]? {
            liveness.run(
                [input],
                now: MonotonicTime(nanoseconds: 5),
                wallTime: .zero,
                syncs: 0,
                steps: 0
            ).support?.given
        }
        func request(at moment: UInt64) -> LivenessInput {
            .message(
                .request(
                    SupportRequest(
                        from: NodeID(2),
                        life: 1,
                        sentNanoseconds: MonotonicTime(nanoseconds: moment),
                        nanoseconds: 1_000_000_000
                    )
                )
            )
        }
        let first = try #require(given(request(at: 1))?.first)
        #expect(given(.ended(NodeID(3))) == nil)
        #expect(given(.ended(NodeID(2))) == [])
        // What it had asked before it ended counts no more.
        #expect(given(request(at: 1)) == nil)
        let second = try #require(given(request(at: 2))?.first)
        #expect(second.to == first.to && second.epoch > first.epoch)
    }

    @Test("A start that is over gets no support, and whoever runs on old disks is told")
    func rolledBack() throws {
        var world = LivenessWorld(3)
        world.crash(0)
        world.start(0)
        try world.run(milliseconds: 1_000)
        #expect(world.supports(1, 0) && world.nodes[0].laterLife == nil)
        world.crash(0)
        world.nodes[0].life = 0
        world.start(0)
        try world.run(milliseconds: 2_000)
        #expect(!world.supports(1, 0))
        #expect(world.nodes[0].laterLife == 2)
    }

    @Test("Whoever goes on from a copy of its disks is told, although it counts its starts on")
    func copiedDisks() {
        func request(
            _ life: UInt64,
            found: UInt64,
            floor: UInt64,
            at moment: UInt64,
            begun: WallTime = .zero
        ) -> [LivenessInput] {
            let request = SupportRequest(
                from: NodeID(2),
                life: life,
                begunMilliseconds: begun,
                sentNanoseconds: MonotonicTime(nanoseconds: moment),
                nanoseconds: 1_000_000_000,
                foundFloor: HybridTimestamp(found),
                floor: HybridTimestamp(floor)
            )
            return [.message(.request(request))]
        }
        var liveness = NodeLiveness(NodeID(1), life: 1)
        func answer(_ inputs: [LivenessInput]) -> SupportAnswer? {
            let output = liveness.run(
                inputs,
                now: MonotonicTime(nanoseconds: 5),
                wallTime: .zero,
                syncs: 0,
                steps: 0
            )
            guard case .answer(let answer)? = output.messages.first?.message else { return nil }
            return answer
        }
        #expect(answer(request(3, found: 10, floor: 10, at: 1))?.nanoseconds == 1_000_000_000)
        #expect(answer(request(3, found: 10, floor: 50, at: 2))?.life == 3)
        // Copied at 30, started as the next, and as the one that is known.
        for life in [4, 3] as [UInt64] {
            let told = answer(request(life, found: 30, floor: 30, at: 3))
            #expect(told?.nanoseconds == 0)
            #expect(told?.life == life + 1)
        }
        // Copied before the start that is known, which had written nothing yet.
        #expect(answer(request(3, found: 10, floor: 10, at: 4, begun: 9))?.life == 4)
        // On its own disks, and on empty ones.
        #expect(answer(request(4, found: 60, floor: 60, at: 4))?.nanoseconds == 1_000_000_000)
        let beginning = NodeLiveness.beginning(now: 1).raw
        #expect(answer(request(1, found: beginning, floor: 0, at: 5))?.nanoseconds == 1_000_000_000)
    }
}
