package import MatrixModel
package import Primitives

/// A read receipt as it appears in a sync response.
package struct ReceiptText: Hashable, Sendable {
    package var eventID: EventID
    /// `m.read` or `m.read.private`.
    package var type: ByteString
    package var userID: UserID
    /// The thread ID, or an empty string for an unthreaded receipt.
    package var thread: ByteString
    package var timestamp: WallTime

    package init(
        eventID: EventID,
        type: ByteString,
        userID: UserID,
        thread: ByteString,
        timestamp: WallTime
    ) {
        self.eventID = eventID
        self.type = type
        self.userID = userID
        self.thread = thread
        self.timestamp = timestamp
    }
}

/// Encodes receipts as `m.receipt` events, grouped by event, type and user.
///
/// A user can have several receipts on one event for different threads. The format cannot represent
/// that, so each further receipt goes into an additional event. An unthreaded receipt comes first
/// (MSC4102), followed by the receipt for the main timeline.
package func receiptEvents(_ receipts: [ReceiptText]) -> [[UInt8]] {
    func rank(_ receipt: ReceiptText) -> Int {
        receipt.thread.isEmpty ? 0 : receipt.thread == "main" ? 1 : 2
    }
    let sorted = receipts.sorted {
        ($0.eventID, $0.type, $0.userID, rank($0), $0.thread)
            < ($1.eventID, $1.type, $1.userID, rank($1), $1.thread)
    }
    // The n-th receipt with the same event, type and user goes into the n-th group.
    var groups: [[ReceiptText]] = []
    var group = 0
    var previous: ReceiptText?
    for receipt in sorted {
        let isRepeat =
            previous?.eventID == receipt.eventID && previous?.type == receipt.type
            && previous?.userID == receipt.userID
        group = isRepeat ? group + 1 : 0
        if group == groups.count { groups.append([]) }
        groups[group].append(receipt)
        previous = receipt
    }
    return groups.map { receipts in
        var writer = JSONWriter(reserving: receipts.count * 96 + 48)
        writer.beginObject()
        writer.key("content")
        writer.beginObject()
        var last: ReceiptText?
        for receipt in receipts {
            let isSameEvent = last?.eventID == receipt.eventID
            let isSameType = isSameEvent && last?.type == receipt.type
            if last != nil, !isSameType { writer.endObject() }
            if last != nil, !isSameEvent { writer.endObject() }
            if !isSameEvent {
                writer.key(receipt.eventID)
                writer.beginObject()
            }
            if !isSameType {
                writer.key(receipt.type)
                writer.beginObject()
            }
            writer.key(receipt.userID)
            writer.beginObject()
            if !receipt.thread.isEmpty { writer.member("thread_id", receipt.thread) }
            writer.member("ts", Int64(clamping: receipt.timestamp.milliseconds))
            writer.endObject()
            last = receipt
        }
        if last != nil {
            writer.endObject()
            writer.endObject()
        }
        writer.endObject()
        writer.member("type", "m.receipt")
        writer.endObject()
        return writer.finish()
    }
}

/// Encodes an `m.typing` event that lists the users who are currently typing.
package func typingEvent(_ users: [UserID]) -> [UInt8] {
    var writer = JSONWriter(reserving: 64 + users.count * 32)
    writer.beginObject()
    writer.key("content")
    writer.beginObject()
    writer.key("user_ids")
    writer.beginArray()
    for user in users { writer.string(user) }
    writer.endArray()
    writer.endObject()
    writer.member("type", "m.typing")
    writer.endObject()
    return writer.finish()
}
