package import MatrixModel
import Partitions
import Projections

/// Sends typing notifications to the other nodes.
extension Node {
    /// Notifies the other nodes that a user is typing in a room for `milliseconds`, or has stopped
    /// (0). Delivery is not acknowledged.
    package func broadcastTyping(_ userID: UserID, in roomID: RoomID, milliseconds: UInt64) {
        let typing = PeerTyping(roomID: roomID, userID: userID, milliseconds: milliseconds)
        scheduler.inbox.put(.input(.typing(map.partition(of: roomID), typing)))
    }
}
