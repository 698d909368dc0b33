import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives

extension ReadService {
    /// Who types skips the log: nothing is promised of it, so this node's own copy of the room says
    /// whether they are in it.
    /// - Parameter until: Nil if the user has stopped typing.
    package func setTyping(
        _ userID: UserID,
        in roomID: RoomID,
        until: WallTime?
    ) throws(MatrixError) {
        guard try view().room(roomID)?.membership(of: userID) == .join else {
            throw .forbidden("You are not in this room")
        }
        let now = now()
        feed.setTyping(roomID: roomID, userID: userID, until: until, now: now)
        tellTyping(userID, roomID, until?.milliseconds(since: now) ?? 0)
    }
}
