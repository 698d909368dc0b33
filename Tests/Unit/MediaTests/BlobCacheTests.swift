import Encryption
import Media
import Primitives
import Testing

@Suite("The cache of offloaded files")
struct BlobCacheTests {
    private func blob(_ number: UInt8) -> Digest { Digest(of: [number]) }
    private func time(_ seconds: UInt8) -> MonotonicTime {
        MonotonicTime.zero.adding(milliseconds: UInt64(seconds) * 1_000)
    }

    @Test("A full cache evicts the least recently used files that are not pinned")
    func order() {
        var cache = BlobCache()
        for number: UInt8 in 1...4 {
            cache.insert(blob(number), bytes: 10_000, usedAt: time(number))
        }
        cache.insert(blob(1), bytes: 10_000, usedAt: time(5))
        cache.insert(blob(1), bytes: 10_000, usedAt: .zero)
        #expect(cache.evict(limit: 40_000, keeping: [], now: time(5)) == [])
        #expect(cache.evict(limit: 35_000, keeping: [blob(2)], now: time(5)) == [blob(3)])
        #expect(cache.bytes == 30_000)
    }

    @Test("One file that exceeds the cache stays briefly, and displaces no smaller file")
    func oversized() {
        var cache = BlobCache()
        cache.insert(blob(1), bytes: 10_000, usedAt: time(1))
        for number: UInt8 in 2...3 {
            cache.insert(blob(number), bytes: 90_000, usedAt: time(number))
        }
        #expect(cache.evict(limit: 20_000, keeping: [], now: time(3)) == [blob(2)])
        #expect(cache.evict(limit: 20_000, keeping: [], now: time(9)) == [blob(3)])
    }
}
