import Configuration
import Testing

/// Tests the total of the cache budget and its division.
@Suite("Cache budget")
struct CacheBudgetTests {
    @Test("The shares add up to the budget")
    func shares() {
        let budget = CacheBudget(totalBytes: 1_000)
        #expect(CacheBudget.Share.allCases.map(budget.bytes).reduce(0, +) == 1_000)
    }

    @Test("The default follows the memory up to a limit, which the setting can exceed")
    func total() {
        #expect(CacheBudget(memoryBytes: 512 << 20).totalBytes == 192 << 20)
        #expect(CacheBudget(memoryBytes: 64 << 30).totalBytes == 1 << 30)
        var configuration = Configuration()
        configuration.storage.cacheBudgetBytes = 8 << 30
        #expect(CacheBudget(configuration).totalBytes == 8 << 30)
    }
}
