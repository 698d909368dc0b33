package import MatrixModel

/// A user's published presence, serialised once for all readers.
package final class PublishedPresence: Sendable {
    /// The event without `activeAgo`, which differs between responses.
    package let event: PresenceEvent
    /// The event's JSON text after `opening`.
    private let rest: [UInt8]

    private static var opening: StaticString { #"{"content":{"# }

    init(_ userID: UserID, _ presence: Presence, status: String) {
        event = PresenceEvent(userID, presence, activeAgo: nil, status: status)
        rest = Array(event.bytes.dropFirst(Self.opening.utf8CodeUnitCount))
    }

    fileprivate func append(to bytes: inout [UInt8], activeAgo: UInt64?) {
        bytes.append(ascii: Self.opening)
        if let activeAgo {
            bytes.append(ascii: #""last_active_ago":"#)
            bytes.appendDecimal(Int64(clamping: activeAgo))
            bytes.append(UInt8(ascii: ","))
        }
        bytes += rest
    }
}

/// The presence events to send in one sync response, and the client's next cursor.
package struct PresenceUpdates: Sendable {
    /// The kind of response, which determines how many presence events it carries.
    package enum Response: Sendable {
        /// The response has other updates, which a long list of presence events would delay.
        case withOtherUpdates
        /// The request has no other updates and may wait. A long list waits for the user's turn.
        case longPoll
        /// The request has no other updates and does not wait.
        case immediate
    }

    package var events: [(published: PublishedPresence, activeAgo: UInt64?)] = []
    /// The client's cursor after it has received these events.
    package var cursor: PresenceCursor?
    /// False if the client may already have received all of these events from another node, or if
    /// they are the start of a list that waits for the user's turn.
    package var endsLongPoll = false
    /// The number of room members that were examined, for tests of the cost.
    package var examinedCount = 0

    /// Returns the events as JSON objects that are separated by commas.
    package func serializedEvents() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(events.count * 176)
        for (published, activeAgo) in events {
            if !bytes.isEmpty { bytes.append(UInt8(ascii: ",")) }
            published.append(to: &bytes, activeAgo: activeAgo)
        }
        return bytes
    }
}
