import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Queries
import Synchronization

extension Call {
    /// Returns the backed-up keys of one room or of all rooms.
    ///
    /// The response can be hundreds of megabytes, so it is read twice: once to compute its length
    /// and once while it is sent. Each chunk after the first counts as another request for rate
    /// limiting.
    func backedUpKeys(in room: RoomID?, using files: FileTransfers) async throws -> HTTPResponse {
        let (view, version) = try await keyBackup()
        let all = KeyBackupChunks(view: view, user: user, version: version, room: room)
        var measured = all
        let first = try measured.next()
        if measured.isFinished { return HTTPResponse(json: first) }
        return try await TransferSlot(for: self, files, weight: backupWeight).hold {
            var (count, largest) = (first.count, first.count)
            while !measured.isFinished {
                gateway.countAsRequest(by: user)
                await Task.yield()
                let size = try measured.next(isMeasuring: true).count
                (count, largest) = (count + size, max(largest, size))
            }
            return HTTPResponse(
                headers: [HTTPHeader("Content-Type", "application/json")],
                source: source(all, count: count, chunkBytes: largest, using: files)
            )
        }
    }

    private func source(
        _ all: KeyBackupChunks,
        count: Int,
        chunkBytes: Int,
        using files: FileTransfers
    ) -> BodySource {
        let chunks = Mutex(all)
        let end = MonotonicTime.now.adding(milliseconds: backupMilliseconds)
        let executor = files.executor(for: self)
        return BodySource(count: count, chunkBytes: chunkBytes) { take in
            executor.submit {
                // If the user was erased meanwhile, there is less data than was measured.
                let chunk = chunks.withLock { $0.isFinished ? nil : try? $0.next() }
                take(chunk?.isEmpty == false && MonotonicTime.now < end ? chunk : nil)
            }
        }
    }
}

/// The number of transfer slots that a download takes, because its chunks are larger than those of
/// a file.
private let backupWeight: UInt64 = 32
/// The time limit of a download. An old view prevents the store from reclaiming space.
private let backupMilliseconds: UInt64 = 3_600_000

/// A generator of `{"rooms":{ROOM:{"sessions":{…}},…}}` in chunks, or of one room's part of it.
private struct KeyBackupChunks: Sendable {
    let view: ReadView
    let user: UserID
    let version: UInt64
    let room: RoomID?
    var last: BackedUpKeyID?
    /// The room of the last key written.
    var openRoom: RoomID?
    var isFinished = false

    /// - Parameter isMeasuring: Whether only the length of the chunk matters.
    mutating func next(isMeasuring: Bool = false) throws -> [UInt8] {
        let (rooms, sessions) = (Array(#"{"rooms":{"#.utf8), Array(#"{"sessions":{"#.utf8))
        let namesRooms = room == nil
        var bytes: [UInt8] = last != nil ? [] : namesRooms ? rooms : sessions
        var open = openRoom
        func name(_ key: some ByteStringRepresentable) -> [UInt8] {
            JSONValue.string(key.raw).serialized() + [UInt8(ascii: ":")]
        }
        last = try view.backedUpKeys(
            of: user,
            version,
            in: room,
            after: last,
            isMeasuring: isMeasuring
        ) { id, key in
            if open == id.roomID {
                bytes += ",".utf8
            } else if namesRooms {
                if open != nil { bytes += "}},".utf8 }
                bytes += name(id.roomID) + sessions
            }
            open = id.roomID
            bytes += name(id.sessionID)
            bytes += key
        }
        (openRoom, isFinished) = (open, last == nil)
        if isFinished { bytes += (namesRooms && open != nil ? "}}}}" : "}}").utf8 }
        return bytes
    }
}
