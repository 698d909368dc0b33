import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Queries

/// `POST /_matrix/client/v3/rooms/{roomId}/receipt/{receiptType}/{eventId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3roomsroomidreceiptreceipttypeeventid>
extension Endpoint {
    static let setReceipt = Endpoint(
        .post,
        "/rooms/{roomId}/receipt/{receiptType}/{eventId}"
    ) { call in
        let roomID = try call.roomID()
        let thread = try call.optionalBody().thread()
        let type = ByteString(call.path("receiptType"))
        switch type {
        case "m.read", "m.read.private":
            try await call.setReceipts(
                [ReceiptRequest(type: type, eventID: call.lookupKey("eventId"), thread: thread)],
                in: roomID
            )
        case "m.fully_read":
            guard thread.isEmpty else {
                throw MatrixError.invalidParam("thread_id is not allowed with m.fully_read")
            }
            try await call.setFullyRead(call.path("eventId"), in: roomID)
        default: throw MatrixError.invalidParam("Unknown receipt type")
        }
        return .empty
    }
}

/// A receipt that a client requests.
struct ReceiptRequest: Sendable {
    var type: ByteString
    var eventID: EventID
    /// The thread, or empty for an unthreaded receipt.
    var thread: ByteString
}

extension JSONView {
    /// Parses `thread_id`, which is "main" or the ID of a thread root. Returns an empty string if
    /// it is absent.
    fileprivate func thread() throws(MatrixError) -> ByteString {
        guard let thread = field("thread_id") else { return "" }
        guard let text = thread.string, !text.isEmpty,
            text == "main" || EventID(text) != nil
        else { throw .invalidParam("thread_id must be main or an event ID") }
        return ByteString(text)
    }
}

extension Call {
    func setReceipts(_ requests: [ReceiptRequest], in roomID: RoomID) async throws {
        guard !requests.isEmpty else { return }
        let view = try await latest(roomID)
        let now = WallTime.now
        let receipts = try requests.map { item in
            Receipt(
                userID: user,
                type: item.type,
                thread: item.thread,
                eventID: item.eventID,
                position: try view.receiptTarget(
                    roomID: roomID,
                    eventID: item.eventID,
                    thread: item.thread,
                    by: requester
                ),
                timestamp: now
            )
        }
        let set = ReceiptsSet(roomID: roomID, receipts: receipts)
        let partition = partition(of: roomID)
        _ = try await gateway.submitWithRetries { [node = gateway.node] done in
            node.submitReceipts(set, partition, done)
        }
    }

    /// Sets the fully read marker in the caller's room account data. The marker only moves forward,
    /// so a slower device cannot move it back.
    func setFullyRead(_ text: String, in roomID: RoomID) async throws {
        guard let eventID = EventID(text) else {
            throw MatrixError.invalidParam("Invalid event ID")
        }
        let content: JSONValue = ["event_id": .string(eventID.raw)]
        try await gateway.retryingOnConflict {
            // Both partitions must be current, because the marker may refer to a very recent event.
            let view = try await latest(roomID, user)
            let position = try view.receiptTarget(roomID: roomID, eventID: eventID, by: requester)
            let before = try view.fullyRead(by: user, in: roomID)
            if let marked = before.value, marked >= position { return }
            try await perform(
                .setAccountData(
                    SetAccountData(
                        userID: user,
                        roomID: roomID,
                        type: "m.fully_read",
                        content: content.serialized(),
                        replacing: before.index
                    )
                ),
                in: session.partition
            )
        }
    }
}
