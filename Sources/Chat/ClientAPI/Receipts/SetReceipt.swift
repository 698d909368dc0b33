import Commands
import Credentials
import GatewayCore
import HTTPService
import Homeserver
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
        "/rooms/{roomId}/receipt/{receiptType}/{eventId}",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let roomID = try call.roomID()
        let thread = try call.optionalBody().thread()
        let type = ByteString(call.path("receiptType"))
        switch type {
        case "m.read", "m.read.private":
            let eventID: EventID = call.lookupKey("eventId")
            let request = ReceiptRequest(type: type, eventID: eventID, thread: thread)
            try await call.setReceipts(try await call.receipts([request], in: roomID))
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
    /// Validates the requested receipts and looks up the positions of their events.
    ///
    /// The position of an event never changes, and the room's leader checks the membership again.
    /// A read barrier is therefore needed only if the local replica does not allow a receipt.
    func receipts(_ requests: [ReceiptRequest], in roomID: RoomID) async throws -> ReceiptsSet {
        func read(_ view: ReadView) throws -> ReceiptsSet {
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
            return ReceiptsSet(roomID: roomID, receipts: receipts)
        }
        if let set = try? read(gateway.reading.localView()) { return set }
        return try read(try await latest(roomID))
    }

    func setReceipts(_ set: ReceiptsSet) async throws {
        guard !set.receipts.isEmpty else { return }
        let partition = partition(of: set.roomID)
        _ = try await gateway.commands.submitWithRetries(confinedTo: partition) {
            [node = gateway.node] done in
            node.submit(set, to: partition, done)
        }
    }

    /// Sets the fully read marker in the caller's room account data. The marker only moves forward,
    /// so a slower device cannot move it back.
    ///
    /// The first attempt reads the local replica without a read barrier. If its marker is out of
    /// date, the account's leader rejects the conditional write.
    func setFullyRead(_ text: String, in roomID: RoomID) async throws {
        guard let eventID = EventID(text) else {
            throw MatrixError.invalidParam("Invalid event ID")
        }
        func read(_ view: ReadView) throws -> (position: UInt64, before: Stored<UInt64?>) {
            let position = try view.receiptTarget(roomID: roomID, eventID: eventID, by: requester)
            return (position, try view.fullyRead(by: user, in: roomID))
        }
        var local = try? read(gateway.reading.localView())
        // A marker without a position refers to a later event, which this node has not yet applied.
        if let before = local?.before, before.value == nil, before.index != .zero { local = nil }
        let content: JSONValue = ["event_id": .string(eventID.raw)]
        try await gateway.retryingOnConflict {
            let (position, before) =
                if let known = local { known } else {
                    try read(try await with(.confirmedIfReachable).latest(roomID, user))
                }
            local = nil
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
