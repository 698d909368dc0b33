package import GatewayCore
package import Queries

/// The receiver of room events for one kind of integration.
package protocol Subscriber: Sendable {
    /// The maximum number of events in a transaction, from 1 to 100.
    var eventsPerTransaction: Int { get }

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
    func deliver(_ transaction: Transaction, for integration: Integration) async throws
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
    /// The cause, which is logged and stored. It must contain no secrets and no message text.
    package let reason: String
    /// The delay that the receiver requested before the next attempt.
    package let retryAfterSeconds: Int?

    package init(reason: String, retryAfterSeconds: Int? = nil) {
        self.reason = reason
        self.retryAfterSeconds = retryAfterSeconds
    }
}
