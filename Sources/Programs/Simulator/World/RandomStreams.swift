import Primitives

/// A seeded random number generator with an independent stream for each purpose, so that an extra
/// draw for the network does not change the behaviour of the disks.
struct RandomStreams: Sendable {
    enum Purpose: UInt64 {
        case options = 1
        case faults, network, disks, machines, clients, secrets, members, devices, regions
        case retention, delayedEvents, upgrades, delivery, keyRotation, groups, conversations
        case mediaStore
    }

    private var generator: SeededGenerator

    init(_ seed: UInt64, _ purpose: Purpose, _ number: UInt64 = 0) {
        var purposes = SeededGenerator(seed: seed ^ purpose.rawValue << 56)
        var numbers = SeededGenerator(seed: purposes.next() ^ number)
        generator = SeededGenerator(seed: numbers.next())
    }

    mutating func next() -> UInt64 { generator.next() }

    mutating func below(_ limit: UInt64) -> UInt64 {
        generator.next().multipliedFullWidth(by: limit).high
    }

    mutating func below(_ limit: Int) -> Int { Int(below(UInt64(limit))) }

    mutating func within(_ range: ClosedRange<UInt64>) -> UInt64 {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    mutating func happens(_ probability: Probability) -> Bool {
        below(1_000) < probability.perMille
    }

    mutating func one<Element>(of choices: [Element]) -> Element { choices[below(choices.count)] }
}

/// A probability in whole thousandths. Integers prevent platform-specific rounding from changing a
/// run.
struct Probability: Sendable, CustomStringConvertible {
    let perMille: UInt64
    static func perMille(_ count: UInt64) -> Probability { Probability(perMille: count) }
    var description: String { "\(perMille)‰" }
}

/// A latency distribution in nanoseconds, with a usual range and a rare, much longer range.
struct Delay: Sendable, CustomStringConvertible {
    var usual: ClosedRange<UInt64>
    var rare: ClosedRange<UInt64>
    var rarity: Probability

    init(
        microseconds usual: ClosedRange<UInt64>,
        rarely rare: ClosedRange<UInt64>,
        _ rarity: Probability = .perMille(10)
    ) {
        self.usual = usual.lowerBound * 1_000...usual.upperBound * 1_000
        self.rare = rare.lowerBound * 1_000...rare.upperBound * 1_000
        self.rarity = rarity
    }

    func draw(_ random: inout RandomStreams) -> UInt64 {
        random.within(random.happens(rarity) ? rare : usual)
    }

    var description: String {
        "\(usual.lowerBound / 1_000)–\(usual.upperBound / 1_000) µs"
    }
}
