import AdminDefinitions
import AdminProtocol
import GatewayCore
import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Queries

/// The command that shows where a room is stored.
extension AdminCommands {
    func showRoom(_ request: RoomRequest) throws(AdminFailure) -> RoomDetailsResponse {
        let roomID = try request.room()
        try waiting { [gateway] in
            _ = try await gateway.reading.latest([roomID]).existingRoom(roomID)
        }
        let partition = gateway.node.map.partition(of: roomID)
        return RoomDetailsResponse(
            roomID: roomID.raw,
            partition: "\(partition.raw)",
            region: gateway.node.topology().region(of: partition)
        )
    }
}
