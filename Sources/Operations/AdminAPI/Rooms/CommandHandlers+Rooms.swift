import AdminProtocol
import Homeserver

extension CommandHandlers {
    mutating func addRooms() {
        add(\.roomCreate) { try $0.server.createRoom($1) }
        add(\.roomAppoint) { .completed(try $0.server.appointRoomAdministrator($1)) }
        add(\.roomAddMember) { .completed(try $0.server.addRoomMembers($1)) }
        add(\.roomRemoveMember) { try $0.server.removeRoomMembers($1) }
        add(\.roomArchive) { try $0.server.changeRoom($1.roomID, .setArchived(true)) }
        add(\.roomUnarchive) { try $0.server.changeRoom($1.roomID, .setArchived(false)) }
        add(\.roomReleaseAlias) { try $0.server.releaseAlias($1) }
        add(\.roomNeedingSuccessor) {
            NamedRoomsResponse(rooms: try $0.server.roomsNeedingSuccessor(to: $1.name))
        }
        add(\.roomList) { try $0.server.listRooms($1) }
        add(\.roomShow) { try $0.server.showRoom($1) }
    }
}
