import Homeserver
import MatrixModel
import Primitives
import Projections
import Testing

@Suite("The confirmation of mass removals")
struct RemovalTests {
    private func requests(
        _ numbers: Range<Int>,
        _ kind: RemovalKind,
        among population: Int = 0
    ) -> [Command.Action] {
        let users = numbers.map { UserID(trusted: "@u\($0):t") }
        return ScreenRemovals.commands(Removals(kind, .allowed, users), among: population)
    }

    @Test(
        "More than five locks are held if they exceed a tenth of the users or 100",
        arguments: [
            (4, 4, false), (5, 5, false), (6, 6, true), (59, 6, true), (60, 6, false),
            (1_000, 100, false), (1_000, 101, true), (1_000, 1_000, true), (9_000, 101, true),
        ]
    )
    func threshold(all: Int, gone: Int, isHeld: Bool) throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(requests(0..<gone, .byLDAP, among: all)[0])
        #expect(try leader.reader.heldUserCount() == (isHeld ? gone : 0))
    }

    @Test("Single locks add up for an hour, and a held lock does not expire")
    func window() throws {
        var leader = try Leader(seed: 1, of: .control)
        for number in 0..<7 { _ = try leader.run(requests(number..<number + 1, .bySCIM)[0]) }
        _ = try leader.run(requests(7..<8, .rooms)[0])
        #expect(try leader.reader.heldUserCount() == 2)
        leader.advanceClock(byMilliseconds: RemovalKind.windowMilliseconds)
        _ = try leader.run(requests(5..<9, .bySCIM)[0])
        #expect(try leader.reader.heldUserCount() == 2)
        #expect(try leader.reader.removals(.bySCIM, .allowed).count == 7)
    }

    @Test("The rest of an interrupted hold is held too, but a later single removal is not")
    func interruption() throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(requests(0..<1_003, .rooms, among: 5_000)[0])
        let recorded = try leader.reader.heldUserCount()
        try #require(recorded < 1_003)
        _ = try leader.run(requests(recorded..<1_003, .rooms, among: 5_000)[0])
        _ = try leader.run(requests(2_000..<2_001, .rooms)[0])
        #expect(try leader.reader.heldUserCount() == 1_003)
    }
}
