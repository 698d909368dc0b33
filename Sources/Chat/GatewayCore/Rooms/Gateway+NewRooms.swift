package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// The steps that create a room for a user or an administrator.
extension Gateway {
    /// Chooses the ID and the partition of a new room, reserves its alias and creates it.
    ///
    /// - Parameter partitions: The partitions that may store the room. There must be at least one.
    /// - Parameter call: The request whose user is charged for the commands, if any.
    package func createRoom(
        _ creation: CreateRoom,
        in partitions: [PartitionID],
        for call: Call?
    ) async throws(MatrixError) -> CommandResult {
        func run(
            _ action: Command.Action,
            in partition: PartitionID
        ) async throws(MatrixError) -> CommandResult {
            if let call { return try await call.perform(action, in: partition) }
            return try await perform(action, in: partition)
        }
        let map = node.map
        var creation = creation
        // Up to room version 11, the server chooses the room ID. From version 12 it is the hash of
        // the create event, and the partition's leader finds an ID that maps to its partition.
        if !creation.version.roomIDIsCreateHash { creation.roomID = mintRoomID(in: partitions) }
        let home = creation.roomID.map { map.partition(of: $0) } ?? partitions.randomElement()
        if let alias = creation.alias {
            let reservation = ReserveAlias(
                alias: alias,
                roomID: creation.roomID ?? RoomID(trusted: "!\(node.mintCommandID())"),
                creator: creation.creator.userID,
                confirm: false
            )
            _ = try await run(.reserveAlias(reservation), in: map.partition(of: alias))
        }
        do throws(MatrixError) {
            return try await run(.createRoom(creation), in: home ?? .control)
        } catch {
            // Release the alias after a definite failure. If the outcome is unknown, the
            // reservation is left to expire.
            if let alias = creation.alias, error.status < 500 {
                let removal = RemoveAlias(alias: alias)
                _ = try? await run(.removeAlias(removal), in: map.partition(of: alias))
            }
            // A forbidden error here means that the requested events are inconsistent, not that the
            // user lacks permission.
            throw error.code == .forbidden ? MatrixError(.invalidRoomState, error.message) : error
        }
    }

    /// Generates random room IDs until one maps to any of `partitions`.
    package func mintRoomID(in partitions: [PartitionID]) -> RoomID {
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)
        while true {
            let local = node.random(15).map { letters[Int($0) % letters.count] }
            let text = "!\(String(decoding: local, as: UTF8.self)):\(settings.serverName)"
            let roomID = RoomID(trusted: text)
            if partitions.contains(node.map.partition(of: roomID)) { return roomID }
        }
    }
}
