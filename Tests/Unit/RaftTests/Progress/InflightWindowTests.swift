import Primitives
import Raft
import Testing

/// Tests of `InflightWindow`, the flow control for append messages.
@Suite("The in-flight message window")
struct InflightWindowTests {
    @Test(
        "The in-flight window matches a list model under random operations",
        arguments: [(3, 0), (1, 0), (64, 0), (8, 40), (300, 1_000)]
    )
    func model(maxCount: Int, maxBytes: Int) {
        var random = SeededGenerator(seed: UInt64(maxCount))
        var window = InflightWindow(maxCount: maxCount, maxBytes: maxBytes)
        var list: [(last: LogIndex, bytes: Int)] = []
        var next: UInt64 = 1
        for _ in 0..<20_000 {
            if random.next() % 3 != 0 {
                if !window.isFull {
                    next += random.next() % 4 + 1
                    let bytes = Int(random.next() % 20)
                    window.add(LogIndex(next), bytes: bytes)
                    list.append((LogIndex(next), bytes))
                }
            } else {
                let bound = LogIndex(next - min(next, random.next() % 40))
                window.free(upTo: bound)
                list.removeAll { $0.last <= bound }
            }
            if random.next() % 500 == 0 {
                window.reset()
                list = []
            }
            let bytes = list.reduce(0) { $0 + $1.bytes }
            #expect(window.count == list.count && window.bytes == bytes)
            #expect(
                window.isFull == (list.count >= maxCount || (maxBytes > 0 && bytes >= maxBytes))
            )
        }
    }

    @Test("Each rejection halves the window down to a minimum, and acknowledgements widen it again")
    func narrowing() {
        var window = InflightWindow(maxCount: 100, maxBytes: 0)
        var last = LogIndex.zero
        func fill() -> Int {
            window.reset()
            while !window.isFull {
                last = last.next
                window.add(last, bytes: 1)
            }
            return window.count
        }
        #expect(fill() == 100)
        var sizes: [Int] = []
        for _ in 0..<4 {
            window.narrow()
            sizes.append(fill())
        }
        #expect(sizes == [50, 25, 16, 16])
        window.free(upTo: last)
        #expect(fill() == 32)
        for _ in 0..<3 {
            window.free(upTo: last)
            _ = fill()
        }
        #expect(window.count == 100)
    }
}
