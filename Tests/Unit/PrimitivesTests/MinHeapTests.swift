import Primitives
import Testing

/// Compares `MinHeap` with a sorted array.
@Suite("MinHeap")
struct MinHeapTests {
    @Test("An empty heap returns no element")
    func empty() {
        var heap = MinHeap<Int>()
        let removed = heap.popFirst()
        #expect(removed == nil)
        #expect(heap.first == nil)
        #expect(heap.isEmpty)
    }

    @Test("A heap returns its elements in ascending order after random operations")
    func randomOperations() {
        var random = SeededGenerator(seed: 1)
        var expected: [UInt64] = (0..<20).map { _ in random.next() % 50 }
        var heap = MinHeap(expected)
        expected.sort()
        for _ in 0..<1_000 {
            let value = random.next() % 50
            switch random.next() % 4 {
            case 0 where !expected.isEmpty:
                heap.popFirst()
                expected.removeFirst()
            case 1 where !expected.isEmpty:
                heap.replaceFirst(with: value)
                expected[0] = value
            default:
                heap.insert(value)
                expected.append(value)
            }
            expected.sort()
            #expect(heap.first == expected.first)
            #expect(heap.count == expected.count)
        }
        var remaining: [UInt64] = []
        while let value = heap.popFirst() { remaining.append(value) }
        #expect(remaining == expected)
    }
}
