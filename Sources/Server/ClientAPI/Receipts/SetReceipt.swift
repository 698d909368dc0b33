import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Reading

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
                [ReceiptWish(type: type, eventID: call.lookupKey("eventId"), thread: thread)],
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

/// A receipt that a client asks for.
struct ReceiptWish: Sendable {
    var type: ByteString
    var eventID: EventID
    /// Empty for an unthreaded one.
    var thread: ByteString
}

extension JSONView {
    /// `thread_id`: "main", the event a thread begins with, or nothing.
    fileprivate func thread() throws(MatrixError) -> ByteString {
        guard let thread = field("thread_id") else { return "" }
        guard let text = thread.string, !text.isEmpty,
            text == "main" || EventID(text) != nil
        else { throw .invalidParam("thread_id must be main or an event ID") }
        return ByteString(text)
    }
}

extension Call {
    func setReceipts(_ wishes: [ReceiptWish], in roomID: RoomID) async throws {
        guard !wishes.isEmpty else { return }
        let view = try await latest(roomID)
        let now = WallTime.now
        let receipts = try wishes.map { wish in
            Receipt(
                userID: user,
                type: wish.type,
                thread: wish.thread,
                eventID: wish.eventID,
                position: try view.receiptTarget(
                    roomID: roomID,
                    eventID: wish.eventID,
                    thread: wish.thread,
                    by: requester
                ),
                timestamp: now
            )
        }
        let set = ReceiptsSet(roomID: roomID, receipts: receipts)
        let partition = partition(of: roomID)
        _ = try await gateway.untilAnswered { [node = gateway.node] done in
            node.submitReceipts(set, partition, done)
        }
    }

    /// The fully read marker is the caller's own room account data. It goes forward only: a slower device
    /// takes nothing back.
    func setFullyRead(_ text: String, in roomID: RoomID) async throws {
        guard let eventID = EventID(text) else {
            throw MatrixError.invalidParam("Invalid event ID")
        }
        let content: JSONValue = ["event_id": .string(eventID.raw)]
        try await gateway.replacing {
            // Of both as of now: the marker may be at an event that came a moment ago.
            let view = try await latest(roomID, user)
            let place = try view.receiptTarget(roomID: roomID, eventID: eventID, by: requester)
            let before = try view.fullyRead(by: user, in: roomID)
            if let marked = before.value, marked >= place { return }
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
