import Homeserver
import Testing

/// Tests that the random stream used in decisions is deterministic and does not repeat.
@Suite("The random stream used in decisions")
struct RandomStreamTests {
    private func stream() -> RandomStream { RandomStream(seed: [UInt8](repeating: 7, count: 32)) }

    @Test(
        "Two copies of one random stream diverge once each is mixed with different input"
    )
    func copiedMemory() {
        var one = stream()
        one.reseed([1])
        _ = one.bytes(16)
        var other = one
        #expect(one.bytes(48) == other.bytes(48))
        one.reseed([2])
        other.reseed([3])
        #expect(one.bytes(16) != other.bytes(16))
    }

    @Test("A random stream never repeats its output and is deterministic for the same input")
    func draws() {
        var random = stream()
        var seen: Set<[UInt8]> = []
        for iteration in 0..<200 {
            random.reseed([UInt8(iteration)])
            // Mixing happens once per scheduler iteration, however many commands the iteration has.
            random.reseed([UInt8(iteration)])
            for count in [16, 16, 40] { #expect(seen.insert(random.bytes(count)).inserted) }
        }
        var again = stream()
        again.reseed([0])
        #expect(seen.contains(again.bytes(16)), "the same turns give the same bytes")
    }
}
