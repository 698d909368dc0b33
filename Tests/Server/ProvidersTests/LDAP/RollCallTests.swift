import MatrixModel
import Primitives
import TestLiterals
import Testing

import Providers

@Suite("Who the directory still knows")
struct RollCallTests {
    /// People 0 and up, of whom the first are locked already.
    private func members(_ count: Int, locked: Int = 0) -> [RollCall.Member] {
        (0..<count).map {
            RollCall.Member(userID: "@\($0):a", subjects: ["\($0)"], isLocked: $0 < locked)
        }
    }

    private func call(_ members: [RollCall.Member], without missing: Range<Int>) -> RollCall {
        RollCall(of: members, missing: Set(missing.map { "\($0)" }))
    }

    @Test("Who is gone is locked, and who is back is unlocked")
    func changes() {
        let roll = call(members(10, locked: 3), without: 2..<5)
        #expect(roll.missing == ["@3:a", "@4:a"])
        #expect(roll.returned == ["@0:a", "@1:a"])
        #expect(!roll.isSuspicious)
        #expect(call(members(10), without: 0..<0).missing.isEmpty)
    }

    @Test(
        "More than five people and more than a tenth of all are not believed to be gone",
        arguments: [
            (4, 4, false), (5, 5, false), (6, 6, true), (59, 6, true), (60, 6, false),
            (1_000, 100, false), (1_000, 101, true), (1_000, 1_000, true),
        ]
    )
    func suspicion(all: Int, gone: Int, isSuspicious: Bool) {
        #expect(call(members(all), without: 0..<gone).isSuspicious == isSuspicious)
    }

    @Test("Who was locked before makes no loss look small")
    func lockedBefore() {
        let roll = call(members(100, locked: 50), without: 0..<56)
        #expect(roll.missing.count == 6)
        #expect(roll.total == 50)
        #expect(roll.isSuspicious)
    }
}
