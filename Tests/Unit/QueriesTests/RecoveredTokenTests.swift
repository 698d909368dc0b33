import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import TestLiterals
import Testing

/// Tests tokens across the restart of a partition. `lost` is a node of the lost region, which has
/// two more entries than the survivor `world`.
@Suite("Tokens after the recovery of a region")
struct RecoveredTokenTests {
    private let world = SyncWorld()
    private let lost = SyncWorld()
    private let alice: Requester
    private let room: RoomID

    init() {
        alice = world.user("@alice:t")
        room = world.neighbour(of: alice.userID, apart: true)
        for node in [world, lost] { node.room(room, by: alice.userID) }
        for text in ["lost 1", "lost 2"] { lost.send(room, alice.userID, text) }
    }

    private func recover(_ number: UInt64 = 1) {
        world.restart(world.map.partition(of: room), recovery: number)
        for text in ["a", "b", "c"] { world.send(room, alice.userID, text) }
    }

    private func isReset(_ token: String) throws -> Bool {
        try world.sync(alice, since: token).at("account_data", "events").types == ["m.push_rules"]
    }

    @Test("Only a token beyond the cut is reset, and both clients receive all new events")
    func reset() throws {
        let (kept, beyond) = (try world.sync(alice).nextBatch, try lost.sync(alice).nextBatch)
        #expect(StreamToken(kept)?.recoveries == [:])
        let carried = try world.sync(alice, since: beyond).nextBatch
        recover()
        #expect(try [kept, beyond, carried].map(isReset) == [false, true, true])
        for token in [kept, beyond, carried] {
            let response = try world.sync(alice, since: token)
            #expect(response.joined(room)?.at("timeline", "events").bodies == ["a", "b", "c"])
            #expect(try !isReset(response.nextBatch))
        }
        let between = try world.sync(alice).nextBatch
        recover(2)
        #expect(try [kept, between, beyond].map(isReset) == [false, false, true])
    }

    @Test("A survivor issues no token beyond the cut before it has applied the restart entry")
    func pendingRestart() throws {
        let partition = world.map.partition(of: room)
        var row = RegionRecoveryRow(number: 1, region: "us", phase: .restarting)
        let (first, cut) = (try world.sync(alice).nextBatch, world.apply([], in: partition))
        (row.partitions, row.groups) = ([partition], [SurvivingGroup(partition, commits: [cut])])
        world.apply([.regionRecoverySet(RegionRecoverySet(row))], in: .control)
        world.send(room, alice.userID, "late")
        let token = try world.sync(alice, since: first).nextBatch
        #expect(StreamToken(token)?[partition] == cut)
        world.restart(partition, recovery: 1)
        let response = try world.sync(alice, since: token)
        #expect(response.joined(room)?.at("timeline", "events").bodies == ["late"])
    }

    @Test("A node without the restart keeps a recovery number only with the position")
    func outdatedNode() throws {
        world.restart(world.map.partition(of: room), recovery: 1)
        let early = try world.sync(alice).nextBatch
        #expect(try isReset(lost.sync(alice, since: early).nextBatch))
        for text in ["a", "b"] { world.send(room, alice.userID, text) }
        let ahead = try world.sync(alice).nextBatch
        #expect(try !isReset(lost.sync(alice, since: ahead).nextBatch))
    }

    @Test("A token beyond the cut of the account's partition is reset")
    func account() throws {
        let home = world.map.partition(of: alice.userID)
        lost.apply([], in: home)
        world.restart(home, recovery: 1)
        #expect(try isReset(lost.sync(alice).nextBatch))
        #expect(try !isReset(world.sync(alice).nextBatch))
    }

    @Test("A lost sliding position receives its rooms again")
    func sliding() throws {
        let body = #"{"lists":{"all":{"ranges":[[0,9]],"timeline_limit":9,"required_state":[]}}}"#
        let lists = SlidingRequest(try .init(parsing: JSONDocument(parsing: Array(body.utf8)).root))
        func sync(_ node: SyncWorld, after previous: JSONView? = nil) throws -> JSONView {
            let position = previous?["pos"]?.string
            let request = SyncRequest(requester: alice, position: position, timeout: 0, lists)
            return try JSONDocument(parsing: node.service.sync(request)).root
        }
        let before = [(try sync(world), false), (try sync(lost), true)]
        recover()
        for (previous, isInitial) in before {
            let response = try sync(world, after: previous)
            #expect((response.at("rooms", room, "initial")?.bool == true) == isInitial)
            #expect(response.at("rooms", room, "timeline").bodies == ["a", "b", "c"])
            #expect(try sync(world, after: response).at("rooms", room) == nil)
        }
    }

    @Test("Forward pagination from a lost position continues at the cut")
    func pagination() async throws {
        let page = try await lost.messages(alice, room, dir: "f")["end"]?.string
        recover()
        for token in [page, try lost.sync(alice).nextBatch] {
            let first = try await world.messages(alice, room, from: token, dir: "f", limit: 2)
            let rest = try await world.messages(alice, room, from: first["end"]?.string, dir: "f")
            #expect(first["chunk"].bodies == ["a", "b"] && rest["chunk"].bodies == ["c"])
        }
    }
}
