import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives

/// Updates users' typing state, which is not written to the log.
extension ReadService {
    /// Sets a user's typing state. Typing is not written to the log and has no consistency
    /// guarantee, so membership is checked against the local replica.
    ///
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
        broadcastTyping(userID, roomID, until?.milliseconds(since: now) ?? 0)
    }
}
