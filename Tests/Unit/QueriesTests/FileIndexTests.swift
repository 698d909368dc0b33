import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let room: RoomID = "!room:t"

/// Tests the index of references on content that was written without it.
@Suite("Index of references to files")
struct FileIndexTests {
    private let world = SyncWorld()
    private let id: MediaID
    private let home: PartitionID

    init() {
        world.room(room, by: alice)
        world.member(room, bob, "join")
        home = world.map.partition(of: alice)
        id = MediaID(in: home, random: [UInt8](repeating: 1, count: MediaID.randomCount))
        let file = MediaStored(
            userID: alice,
            mediaID: id.text,
            storedAt: 0,
            blob: .zero,
            size: 1,
            sealed: []
        )
        world.apply([.mediaStored(file)], in: home)
    }

    /// Searches a partition as the job does, and returns the references of each step.
    private func search(_ partition: PartitionID) async throws -> [[FilesReferenced]] {
        var (steps, progress) = ([[FilesReferenced]](), FileIndexProgress.rooms(from: "", .zero))
        while progress != .complete {
            let (found, next) = try await world.latest.earlierReferences(
                in: partition,
                from: progress
            )
            world.apply(
                found.map(Fact.filesReferenced) + [.fileIndexAdvanced(.init(next))],
                in: partition
            )
            steps.append(found)
            progress = next
        }
        return steps
    }

    private func verdict() async throws -> FileVerdict {
        let file = FileMention(mediaID: id.text, use: .attachment)
        return try await world.service.verdicts(on: [(alice, file, nil)], in: home, for: nil)[0]
    }

    @Test(
        "The search finds each reference once, in bounded steps, and no file is attached before its end"
    )
    func steps() async throws {
        for _ in 0..<2_500 { world.send(room, alice, "mxc://t/\(id.text)") }
        world.setAccountData(bob, "x", #"{"url":"mxc://t/\#(id.text)"}"#)
        var steps: [[FilesReferenced]] = []
        for partition in world.map.all {
            #expect(try await verdict().standing == .accepted)
            steps += try await search(partition)
        }
        #expect(try await verdict().standing == .attached)
        #expect(steps.joined().count == 2_501)
        #expect(Set(steps.joined().map(\.referrer)).count == 2_501)
        #expect(steps.allSatisfy { $0.count <= 1_000 })
    }

    /// Stores a photo of Alice, 20 minutes after all earlier events.
    private func upload(_ number: UInt8) -> MediaID {
        let random = [UInt8](repeating: number, count: MediaID.randomCount)
        let id = MediaID(in: home, random: random)
        let time = world.clock.withLock {
            $0 = $0.adding(milliseconds: 1_200_000)
            return $0.subtracting(milliseconds: 2_000)
        }
        let details = MediaDetails(key: random + random, type: "image/png", name: "a.png")
        let file = MediaStored(
            userID: alice,
            mediaID: id.text,
            storedAt: time,
            blob: .zero,
            size: 1,
            sealed: world.seal(details.withVersion(), .media(alice, id.text), of: alice)
        )
        world.apply([.mediaStored(file)], in: home)
        return id
    }

    private func readers(of id: MediaID) async throws -> [UserID] {
        var found: [UserID] = []
        for user in [alice, bob, "@carl:t"]
        where try await world.service.mediaRow(id, downloadedBy: FileReader(user)) != nil {
            found.append(user)
        }
        return found
    }

    @Test("A file whose message ended before the search is restricted, and other files stay open")
    func lostMessages() async throws {
        var expired: [MediaID] = []
        for (number, id) in [(2, room), (7, "!new:t")] as [(UInt8, RoomID)] {
            expired.append(upload(number))
            if id != room { world.room(id, by: alice) }
            let position = world.nextPosition(of: id)
            world.send(id, alice, "photo")
            let expiry = EventsExpired(roomID: id, positions: [position], end: position.next)
            world.apply([.eventsExpired(expiry)], in: world.map.partition(of: id))
            world.send(id, alice, "later")
        }
        let deleted = upload(3)
        world.redact(room, alice, world.send(room, alice, "photo"))
        let unsent = upload(4)
        world.redact(room, bob, world.send(room, bob, "typo"))
        for text in ["one", "two", "three"] { world.send(room, alice, text) }
        world.redact(room, alice, world.send(room, alice, "typo"))
        let ofBot = upload(5)
        world.append(world.draft(room, alice, "m.room.encrypted", "{}"), to: room)
        world.redact(room, alice, world.send(room, alice, "typo"))
        for partition in world.map.all { _ = try await search(partition) }
        let new = upload(6)
        world.redact(room, alice, world.send(room, alice, "typo"))

        for lost in expired + [deleted] { #expect(try await readers(of: lost) == [alice]) }
        #expect(try await readers(of: ofBot) == [alice, bob])
        for open in [unsent, new] { #expect(try await readers(of: open).count == 3) }
        let forward = (
            bob, FileMention(mediaID: deleted.text, use: .attachment), FileReferrer?.none
        )
        let verdicts = try await world.service.verdicts(on: [forward], in: home, for: nil)
        #expect(verdicts[0].standing == .refused)
    }

    @Test("A member's download reads as many rows with thousands of references as with one")
    func downloadCost() async throws {
        let partition = world.map.partition(of: room)
        world.apply(
            [.fileUseListed(FileUseListed(mediaIDs: [id.text], partition: partition))],
            in: home
        )
        var counts: [Int] = []
        for count in [1, 3_000] {
            for _ in 0..<count {
                let event = world.draft(room, alice, "m.room.message", "{}")
                let file = FileMention(mediaID: id.text, use: .attachment, standing: .attached)
                let referrer = FileReferrer.message(room, world.append(event, to: room))
                world.apply(
                    [.filesReferenced(.init(referrer: referrer, author: alice, files: [file]))],
                    in: partition
                )
            }
            let before = world.reads.count
            #expect(try await world.service.mediaRow(id, downloadedBy: FileReader(bob)) != nil)
            counts.append(world.reads.count - before)
        }
        #expect(counts[0] == counts[1])
        #expect(try await world.service.mediaRow(id, downloadedBy: FileReader("@carl:t")) == nil)
    }
}
