package import MatrixModel

extension LegalHoldResponse {
    package init(roomID: RoomID, placedAt: Int64?) {
        (self.roomID, held, self.placedAt) = (roomID, placedAt != nil, placedAt)
    }
}
