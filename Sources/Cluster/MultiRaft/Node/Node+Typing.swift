import Keyspace
package import MatrixModel
import Partitions

extension Node {
    /// Tells the other nodes that somebody types in a room for so long, or has stopped (0). Nobody answers for
    /// it.
    package func tellTyping(_ userID: UserID, in roomID: RoomID, milliseconds: UInt64) {
        let typing = PeerTyping(roomID: roomID, userID: userID, milliseconds: milliseconds)
        host.inbox.put(.input(.typing(map.partition(of: roomID), typing)))
    }
}
