package import MatrixModel
package import Primitives
package import Projections

extension StateReader {
    /// Visits the last device list change of each member of a room, newest first, until `body`
    /// returns false.
    package func newestDeviceLists(in room: RoomRow, _ body: (LogIndex, UserID) -> Bool) throws {
        try scan(keys.deviceListLog(room.number), reverse: true) { key, _ in
            guard let index = key.u64(), let user = key.last(as: UserID.self) else { return true }
            return body(LogIndex(index), user)
        }
    }
}
