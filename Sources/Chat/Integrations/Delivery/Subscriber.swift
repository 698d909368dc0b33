package import GatewayCore
package import MatrixModel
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
    /// In the order of each room, and one transaction at a time unless a response is slow. A
    /// subscriber that takes several events must also deliver a transaction without events.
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
    /// The users of an application service whose key counts are sent even without an event for them.
    package var staleKeyCounts: Set<UserID> = []
    /// Whether a concurrent subscriber must decline slow work, because its queue is full.
    package var isOverflow = false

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
        /// The receiver has requested a delay, or the cause is in this server. The failure never
        /// counts against the events.
        case deferred
        /// The failure is typical of an outage or of wrong credentials, but an event can cause it.
        case unavailable
        /// The receiver has failed, either because of an event or because of an outage.
        case error
        /// The receiver has declared the request unacceptable.
        case refused
        /// The subscriber has reported the failure to the sender. The transaction is complete.
        case reported

        /// The time for which an event must keep failing after the receiver has accepted another.
        var graceMilliseconds: UInt64 {
            switch self {
            case .refused: 0
            case .error: 3_000
            case .unavailable, .deferred, .reported: 15_000
            }
        }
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
        let seconds = retryAfter.flatMap { UInt16($0) } ?? (status == 429 ? 1 : nil)
        let kind: Kind =
            switch status {
            case 400, 413, 422: .refused
            case _ where seconds != nil: .deferred
            case 401, 407, 408, 425: .unavailable
            case 402...499: .refused
            case 500: .error
            default: .unavailable
            }
        self.init(kind, reason: "the receiver responded with HTTP status \(status)")
        retryAfterSeconds = kind == .deferred ? seconds : nil
    }
}
