import Simulator
import Testing

/// These tests show that the simulator's placement checks can fail.
@Suite("The simulator's placement checker")
struct PlacementCheckerTests {
    private typealias Group = PlacementChecker.Group

    @Test("Under the zone goal, a voter or a leader in another region is a problem")
    func zoneGoal() {
        let checker = PlacementChecker(.threeAndThree, regions: [0, 0, 0, 1, 1, 1])
        let placed = Group("p", region: 1, voters: [3, 4, 5], leader: 3)
        #expect(checker.problem(with: [placed]) == nil)
        let strayVoter = Group("p", region: 1, voters: [0, 4, 5], leader: 4)
        #expect(checker.problem(with: [strayVoter]) == "p has the wrong voters")
        let strayLeader = Group("p", region: 1, voters: [3, 4, 5], leader: 0)
        #expect(checker.problem(with: [strayLeader]) == "p is led outside its region")
    }

    @Test("Under the region goal, a leader may be in another region only if its own was lost")
    func lostRegion() {
        var checker = PlacementChecker(.oneInEach, regions: [0, 1, 2])
        let groups = [Group("p", voters: [0, 1, 2], leader: 2)]
        #expect(checker.problem(with: groups) == "p is led outside its region")
        checker.lostRegion = 0
        #expect(checker.problem(with: groups) == nil)
    }

    @Test("Voters do not survive the loss of a region that has a majority of them")
    func regionWithMajority() {
        let checker = PlacementChecker(.twoTwoAndOne, regions: [0, 0, 1, 1, 2])
        #expect(checker.survivesAnyRegion([0, 1, 2, 3, 4]))
        #expect(checker.survivesAnyRegion([0, 2, 4]))
        #expect(!checker.survivesAnyRegion([0, 1, 4]))
    }

    @Test("Without regions, a voter that leads two partitions more than another is a problem")
    func balance() {
        let checker = PlacementChecker(nil, regions: [0, 0, 0])
        func problem(_ leaders: [Int]) -> String? {
            checker.problem(with: leaders.map { Group("p", voters: [0, 1, 2], leader: $0) })
        }
        #expect(problem([0, 0, 1, 2]) == nil)
        #expect(problem([0, 0, 1, 1]) == "the voters of p lead [2, 2, 0] partitions")
    }
}
