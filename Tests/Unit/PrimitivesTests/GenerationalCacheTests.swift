import Primitives
import Testing

/// Tests of eviction in `GenerationalCache` and `CostBoundedCache`.
@Suite("Generational caches")
struct GenerationalCacheTests {
    @Test("A full cache evicts some entries and keeps the recently used ones")
    func partly() {
        var table = GenerationalCache<Int, Int>(max: 100)
        for key in 0..<1_000 {
            table.keep(key, key)
            #expect(table.find(7) == (key < 7 ? nil : 7))
        }
        let left = (0..<1_000).filter { table.find($0) != nil }
        #expect(left.contains(7) && left.contains(999))
        #expect((50...100).contains(left.count))
        table.removeAll()
        #expect(table.find(7) == nil)
    }
    @Test("A cost-bounded cache keeps the total cost of its values within the limit")
    func costs() {
        var table = CostBoundedCache<Int, Int>(max: 1_000)
        for key in 0..<1_000 {
            table.keep(key, key, cost: 1 + key % 100)
            #expect(table.find(7) == (key < 7 ? nil : 7))
        }
        func left() -> [Int] {
            (0..<1_000).filter {
                // A lookup changes the eviction order, so this uses a copy.
                var copy = table
                return copy.find($0) != nil
            }
        }
        var cost = 0
        for key in left() { cost += 1 + key % 100 }
        #expect(cost <= 1_000)
        let kept = left()
        #expect(kept.contains(7))
        #expect(kept.contains(999))
        // A value that is too expensive evicts no other entry, and it removes the stale value of
        // its own key.
        table.keep(0, 7, cost: 300)
        let others = kept.filter { $0 != 7 }
        #expect(left() == others)
        for _ in 0..<100 { table.keep(1, 1, cost: 200) }
        #expect(left().contains(999))
    }
}
