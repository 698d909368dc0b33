import Partitions
import Primitives
import Testing

/// Tests of the detection of slow nodes.
@Suite("Impairment detection")
struct ImpairmentDetectorTests {
    /// Voters that exchange reports. Nodes are numbered from 0, and times are in milliseconds.
    private final class World {
        var disks: [UInt64]
        var isStopped: (_ node: Int, _ time: UInt64) -> Bool = { _, _ in false }
        /// Returns whether a link holds back its messages, as TCP does after a loss.
        var isStalled: (_ link: Set<Int>, _ time: UInt64) -> Bool = { _, _ in false }
        var roundTrip: UInt64 = 0
        private(set) var detectors: [ImpairmentDetector]
        /// Whether any node has ever considered a node impaired.
        private(set) var hasFired = false
        private var time: UInt64 = 0
        private var inFlight: [(to: Int, due: UInt64, report: LatencyReport)] = []

        init(_ count: Int = 3) {
            let ids = (0..<count).map { NodeID(UInt32($0)) }
            disks = ids.map { _ in 2 }
            detectors = ids.map { id in
                var detector = ImpairmentDetector(id)
                let inputs: [LivenessInput] = [.peers(ids.filter { $0 != id }), .voters(ids)]
                _ = detector.run(inputs, now: .zero, diskMilliseconds: 0) { _ in 0 }
                return detector
            }
            run(seconds: 2)
        }

        func run(seconds: Int) {
            for _ in 0..<seconds * 20 {
                time += 50
                for node in detectors.indices where !isStopped(node, time) { step(node) }
            }
        }

        func step(_ node: Int, _ extra: [LivenessInput] = []) {
            var inputs = extra
            inFlight.removeAll { to, due, report in
                guard to == node, due <= time, !isStalled([node, Int(report.from.raw)], time) else {
                    return false
                }
                inputs.append(.latency(report))
                return true
            }
            let now = MonotonicTime.zero.adding(milliseconds: time)
            let sent = detectors[node].run(inputs, now: now, diskMilliseconds: disks[node]) { _ in
                roundTrip
            }
            inFlight += sent.map { (Int($0.to.raw), time + roundTrip / 2, $0.report) }
            hasFired = hasFired || !detectors[node].status.impairments.isEmpty
        }

        func agrees(on impairments: [NodeID: Impairment]) -> Bool {
            detectors.allSatisfy { $0.status.impairments == impairments }
        }
    }

    @Test(
        "All nodes name a slow node and the cause within 8 s",
        arguments: [Impairment.disk, .process, .network]
    )
    func detection(cause: Impairment) {
        let world = World()
        switch cause {
        case .disk: world.disks[0] = 300
        case .process: world.isStopped = { $0 == 0 && $1 % 1_000 < 900 }
        case .network: world.isStalled = { $0.contains(0) && $1 % 1_000 < 800 }
        }
        world.run(seconds: 8)
        #expect(world.agrees(on: [NodeID(0): cause]))
    }

    @Test("A node whose links stall and then fall silent is impaired")
    func collapsingLinks() {
        let world = World()
        world.isStalled = { $0.contains(0) && $1 != 3_200 }
        world.run(seconds: 20)
        #expect(world.detectors[0].status.impairments == [NodeID(0): .network])
    }

    @Test("Slowness that most nodes share impairs no node", arguments: [2, 3])
    func shared(count: Int) {
        let (disks, processes, links) = (World(), World(), World())
        for node in 0..<count { disks.disks[node] = 1_500 }
        processes.isStopped = { $0 < count && ($1 + 300 * UInt64($0)) % 1_000 < 900 }
        links.isStalled = { $1 % 1_000 < 800 }
        for world in [disks, processes, links] {
            world.run(seconds: 30)
            #expect(!world.hasFired)
        }
        #expect(disks.detectors[0].status.areMostDisksSlow)
    }

    @Test("One outage, short stalls, distance and a bad line between regions impair no node")
    func harmless() {
        let worlds = [World(), World(), World(), World(), World(5)]
        worlds[0].isStopped = { $0 == 0 && $1 < 12_000 }
        worlds[1].isStalled = { $0.contains(0) && $1 < 12_000 }
        worlds[2].isStopped = { $0 == 0 && $1 % 2_000 < 300 }
        worlds[2].disks[0] = 100
        worlds[3].roundTrip = 300
        worlds[3].isStalled = { $0.contains(0) && $1 % 1_000 < 600 }
        worlds[4].isStalled = { $0.intersection([0, 1]).count == 1 && $1 % 1_000 < 800 }
        for world in worlds { world.run(seconds: 30) }
        #expect(worlds.indices.filter { worlds[$0].hasFired } == [])
    }

    @Test("Each relapse doubles the time until a node is trusted again")
    func relapse() {
        let world = World()
        for seconds in [10, 20, 40] {
            world.disks[0] = 300
            world.run(seconds: 5)
            world.disks[0] = 2
            world.run(seconds: seconds)
            #expect(world.agrees(on: [NodeID(0): .disk]))
            world.run(seconds: 3)
            #expect(world.agrees(on: [:]))
        }
    }

    @Test("An impairment ends as soon as the other nodes are no healthy majority")
    func needed() {
        let world = World()
        world.disks = [300, 2, 2]
        world.run(seconds: 5)
        world.disks = [2, 300, 2]
        world.run(seconds: 5)
        #expect(world.agrees(on: [NodeID(1): .disk]))
        world.isStopped = { node, _ in node == 2 }
        world.run(seconds: 1)
        world.step(1, [.ended(NodeID(2))])
        world.run(seconds: 1)
        #expect(world.detectors[0].status.impairments.isEmpty)
    }
}
