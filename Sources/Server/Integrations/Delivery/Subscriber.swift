package import GatewayCore
package import Queries

/// The receiver of room events for one kind of integration.
package protocol Subscriber: Sendable {
    var order: DeliveryOrder { get }

    /// The duration of continuous failure after which the integration is paused, or nil for never.
    var pausesAfterMilliseconds: UInt64? { get }

    /// Returns whether to deliver an event. The candidates are the events of rooms that the bot had
    /// joined at the time of the event, and the bot's own member events. For an application
    /// service, they are the events in its namespaces.
    func wants(_ event: DeliveredEvent, for integration: Integration) -> Bool

    /// Delivers a transaction. After an error, the transaction is repeated with backoff.
    ///
    /// The task is cancelled if the integration becomes inactive, or if this node stops, loses
    /// leadership or loses contact with the cluster.
    ///
    /// - Returns: False if the subscriber has handled the events without a request to the receiver.
    func deliver(_ transaction: Transaction, for integration: Integration) async throws -> Bool
}

/// The way in which a subscriber receives transactions.
package enum DeliveryOrder: Sendable, Equatable {
    /// One transaction at a time, in the order of each room.
    case sequential(eventsPerTransaction: Int)
    /// Several transactions at a time, with one event each.
    case concurrent
}

/// A batch of events that is delivered at least once, always under the same ID.
package struct Transaction: Sendable {
    /// An ID that no other transaction of the integration has, even after a restore.
    package let id: String
    /// The events, which are in timeline order within each room.
    package let events: [DeliveredEvent]
    /// Typing notifications and receipts for an application service, as JSON objects. They are not
    /// repeated after a failure.
    package let ephemeral: [[UInt8]]

    package init(id: String, events: [DeliveredEvent], ephemeral: [[UInt8]] = []) {
        self.ephemeral = ephemeral
        self.id = id
        self.events = events
    }
}

/// A failed delivery attempt.
package struct DeliveryFailure: Error {
    /// What a failure shows about the events of the transaction.
    package enum Kind: Sendable {
        /// The receiver accepts nothing at the moment. All rooms wait.
        case unavailable
        /// The request has probably not reached the receiver's application. Other rooms continue,
        /// but no event is set aside.
        case undelivered
        /// The receiver has failed, either because of an event or because of an outage.
        case error
        /// The receiver has declared the content unacceptable.
        case refused
        /// The subscriber has reported the failure to the sender. The transaction is complete.
        case reported
    }

    package let kind: Kind
    /// The cause, which is logged and stored. It must contain no secrets and no message text.
    package let reason: String
    /// The delay that the receiver requested before the next attempt.
    package private(set) var retryAfterSeconds: UInt16?

    package init(_ kind: Kind, reason: String) {
        self.kind = kind
        self.reason = String(decoding: reason.utf8.prefix(256), as: UTF8.self)
    }

    /// Classifies an HTTP response that is not a success.
    ///
    /// - Parameter retryAfter: The value of the header `Retry-After`.
    package init(status: Int, retryAfter: String?) {
        let seconds = retryAfter.flatMap { UInt16($0) }
        let kind: Kind =
            switch status {
            case 400, 413, 422: .refused
            case 401, 407, 429, 503: .unavailable
            case _ where seconds != nil: .unavailable
            // A web application firewall also responds with 403, because of the text of one event.
            case 403, 408, 425: .undelivered
            case 402...500: .error
            default: .undelivered
            }
        self.init(kind, reason: "the receiver responded with HTTP status \(status)")
        retryAfterSeconds = kind == .unavailable ? seconds : nil
    }
}
