import GatewayCore
import HTTPService
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/rooms/{roomId}/read_markers`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidread_markers>
extension Endpoint {
    static let readMarkers = Endpoint(
        .post,
        "/rooms/{roomId}/read_markers",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let roomID = try call.roomID()
        let body = try call.optionalBody()
        let fullyRead = try body.text("m.fully_read")
        var requests: [ReceiptRequest] = []
        // A malformed event ID matches no event.
        if let eventID = try body.text("m.read") {
            requests.append(
                ReceiptRequest(type: "m.read", eventID: EventID(trusted: eventID), thread: "")
            )
        }
        if let eventID = try body.text("m.read.private") {
            requests.append(
                ReceiptRequest(
                    type: "m.read.private",
                    eventID: EventID(trusted: eventID),
                    thread: ""
                )
            )
        }
        let receipts = try await call.receipts(requests, in: roomID)
        // The room's partition and the account's partition commit their parts at the same time.
        async let receiptsStored: Void = call.setReceipts(receipts)
        if let fullyRead { try await call.setFullyRead(fullyRead, in: roomID) }
        try await receiptsStored
        return .empty
    }
}
