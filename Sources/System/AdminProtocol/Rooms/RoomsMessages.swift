/// The value by which `room.list` sorts rooms.
package enum RoomOrder: String, AdminChoice { case id, name, members, events, activity }

extension RoomListResponse {
    package init(rooms: [RoomSummary], total: Int, next: String? = nil) {
        (self.rooms, self.total, self.next) = (rooms, Int64(total), next)
    }
}
