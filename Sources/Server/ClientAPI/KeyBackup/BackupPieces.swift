import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Platform
import Primitives
import Reading
import Synchronization

extension Call {
    /// The keys of a backup, of one room or of all. They may be hundreds of megabytes: those are read twice, for their
    /// length and as the client takes them. Each piece but the first counts as one more request.
    func backedUpKeys(in room: RoomID?, using files: FileTransfers) async throws -> HTTPResponse {
        let (view, version) = try await keyBackup()
        let all = BackupPieces(view: view, user: user, version: version, room: room)
        var measured = all
        let first = try measured.next()
        if measured.isOver { return HTTPResponse(json: first) }
        return try await TransferPlace(for: self, files, weight: backupWeight).hold {
            var count = first.count
            while !measured.isOver {
                gateway.countAsRequest(by: user)
                await Task.yield()
                count += try measured.next().count
            }
            return HTTPResponse(
                headers: [HTTPHeader("Content-Type", "application/json")],
                source: source(all, count: count, using: files)
            )
        }
    }

    private func source(_ all: BackupPieces, count: Int, using files: FileTransfers) -> BodySource {
        let pieces = Mutex(all)
        let end = MonotonicTime.now.adding(milliseconds: backupMilliseconds)
        let (turns, user) = (files.fileTurns, user)
        return BodySource(count: count) { take in
            turns.submit(for: ByteString(user)) {
                // Of somebody who was erased meanwhile there is less than was measured.
                let piece = pieces.withLock { $0.isOver ? nil : try? $0.next() }
                take(piece?.isEmpty == false && MonotonicTime.now < end ? piece : nil)
            }
        }
    }
}

/// A piece is larger than a file's.
private let backupWeight: UInt64 = 32
/// Who takes longer is cut off: an old view keeps the store from clearing up.
private let backupMilliseconds: UInt64 = 3_600_000

/// `{"rooms":{ROOM:{"sessions":{…}},…}}`, or what one room has of that.
private struct BackupPieces: Sendable {
    let view: ReadView
    let user: UserID
    let version: UInt64
    let room: RoomID?
    var last: BackedUpKeyID?
    /// Of the key that was written last.
    var openRoom: RoomID?
    var isOver = false

    mutating func next() throws -> [UInt8] {
        let (rooms, sessions) = (Array(#"{"rooms":{"#.utf8), Array(#"{"sessions":{"#.utf8))
        let namesRooms = room == nil
        var bytes: [UInt8] = last != nil ? [] : namesRooms ? rooms : sessions
        var open = openRoom
        func name(_ key: some ByteStringRepresentable) -> [UInt8] {
            JSONValue.string(key.raw).serialized() + [UInt8(ascii: ":")]
        }
        last = try view.backedUpKeys(of: user, version, in: room, after: last) { id, key in
            if open == id.roomID {
                bytes += ",".utf8
            } else if namesRooms {
                if open != nil { bytes += "}},".utf8 }
                bytes += name(id.roomID) + sessions
            }
            open = id.roomID
            bytes += name(id.sessionID) + key
        }
        (openRoom, isOver) = (open, last == nil)
        if isOver { bytes += (namesRooms && open != nil ? "}}}}" : "}}").utf8 }
        return bytes
    }
}
