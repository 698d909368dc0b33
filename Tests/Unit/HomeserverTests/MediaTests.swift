import Encryption
import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the order of blob changes for replication and the expiry of unused media IDs.
@Suite("Media rows")
struct MediaRowTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000
    private let alice: UserID = "@a:t"

    private func blob(_ number: UInt8) -> Digest { Digest([UInt8](repeating: number, count: 32)) }

    private func store(_ id: String, _ number: UInt8, isAwaited: Bool = false) -> Command.Action {
        .storeMedia(
            StoreMedia(
                userID: alice,
                mediaID: id,
                isAwaited: isAwaited,
                blob: blob(number),
                size: UInt64(number),
                details: MediaDetails(key: [number], type: "t", name: "")
            )
        )
    }

    @Test("Blob additions and removals are listed in log order for replication")
    func blobChanges() throws {
        var leader = try Leader(withAccount: alice)
        for number in 1...3 { _ = try leader.run(store("m\(number)", UInt8(number))) }
        let added = try leader.reader.blobChanges(after: .zero, limit: 2)
        #expect(added.map(\.blob) == [blob(1), blob(2)])
        #expect(added.map(\.size) == [1, 2])
        let rest = try leader.reader.blobChanges(after: added[1].index, limit: 9)
        #expect(rest.map(\.blob) == [blob(3)])
        #expect(try leader.reader.mediaUsage(of: alice).bytes == 6)
        _ = try leader.run(.removeMedia(RemoveMedia(userID: alice, mediaIDs: ["m1", "m3", "x"])))
        let removed = try leader.reader.blobChanges(after: rest[0].index, limit: 1)
        // A page never splits the changes of one log entry.
        #expect(removed.map(\.blob) == [blob(1), blob(3)])
        #expect(removed.allSatisfy { $0.size == nil })
        #expect(
            try leader.reader.blobChanges(after: .zero, limit: 9).map(\.blob) == [blob(2)]
                + removed.map(\.blob)
        )
        #expect(try leader.reader.mediaIDs(of: alice, limit: 9) == ["m2"])
        #expect(try leader.reader.mediaUsage(of: alice).files == 1)
    }

    @Test("An expired media ID with no upload is deleted when the next ID is reserved")
    func expired() throws {
        var leader = try Leader(withAccount: alice)
        func waits(_ id: String, until: WallTime) throws {
            let command = AwaitMedia(userID: alice, mediaID: id, until: until)
            _ = try leader.run(.awaitMedia(command))
        }
        try waits("m1", until: start.adding(milliseconds: 500))
        try waits("m2", until: .distantFuture)
        #expect(try leader.reader.media("m1") == nil)
        #expect(try leader.reader.mediaUsage(of: alice).awaited.map(\.mediaID) == ["m2"])
        _ = try leader.run(store("m2", 5, isAwaited: true))
        #expect(try leader.reader.mediaUsage(of: alice).awaited.isEmpty)
    }
}
