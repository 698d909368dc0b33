import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

private let delayedEventPrefixes = ["/_matrix/client/unstable/org.matrix.msc4140"]

/// `GET /_matrix/client/unstable/org.matrix.msc4140/delayed_events`
/// <https://github.com/matrix-org/matrix-spec-proposals/pull/4140>
///
/// A user has few delayed events, so the response has no pages.
extension Endpoint {
    static let getDelayedEvents = Endpoint(
        .get,
        "/delayed_events",
        prefixes: delayedEventPrefixes,
        by: .userOnly,
        counts: .request,
        options: .returnsSecret
    ) { call in
        let pending = try await call.delayedEvents()
        return Reply { reply in
            reply.key("delayed_events")
            reply.array { list in
                for (id, event) in pending { list.object { $0.describe(event, id: id) } }
            }
        }
    }
}

/// `POST /_matrix/client/unstable/org.matrix.msc4140/delayed_events/{delayId}/{action}`
///
/// The delay ID is the credential, so that a client can pass it to a media server without its
/// access token.
extension Endpoint {
    static let updateDelayedEvent = Endpoint(
        .post,
        "/delayed_events/{delayId}/{action}",
        prefixes: delayedEventPrefixes,
        byHolderOf: .delayID,
        counts: .request,
        work: .json { call, _ in
            try await call.applyToDelayedEvent(call.path("action"))
        }
    )
}

/// `POST /_matrix/client/unstable/org.matrix.msc4140/delayed_events/{delayId}`: the older form,
/// with the action in the body.
extension Endpoint {
    static let olderUpdateDelayedEvent = Endpoint(
        .post,
        "/delayed_events/{delayId}",
        prefixes: delayedEventPrefixes,
        byHolderOf: .delayID,
        counts: .request,
        work: .json { call, _ in
            try await call.applyToDelayedEvent(call.body().requiredText("action"))
        }
    )
}

extension Call {
    /// Returns the delay that the request asks for, or nil if its event must be sent at once.
    func delayMilliseconds() throws(MatrixError) -> UInt64? {
        // A request whose delay is not understood must fail, because a sent event is permanent.
        guard request.query("org.matrix.msc4140.parent_delay_id") == nil else {
            throw .invalidParam("This server does not support org.matrix.msc4140.parent_delay_id")
        }
        guard let text = request.query("org.matrix.msc4140.delay") else { return nil }
        guard let delay = UInt64(text) else {
            throw .invalidParam("org.matrix.msc4140.delay must be a number of milliseconds")
        }
        return delay
    }

    /// Schedules an event and returns `{"delay_id": …}`.
    ///
    /// - Parameter id: The command ID, if the request has a transaction ID.
    func sendLater(
        _ event: SendEvent,
        afterMilliseconds delay: UInt64,
        as id: CommandID? = nil
    ) async throws -> Reply {
        let delayID = try await schedule(event, afterMilliseconds: delay, as: id)
        return Reply { $0.member("delay_id", delayID) }
    }

    fileprivate func applyToDelayedEvent(_ name: String) async throws -> Reply {
        guard let action = DelayedEventAction(rawValue: name) else {
            throw MatrixError.invalidParam("The action must be restart, cancel or send")
        }
        try await updateDelayedEvent(action)
        return .empty
    }
}

extension JSONWriter {
    fileprivate mutating func describe(_ pending: PendingDelayedEvent, id: String) {
        let draft = pending.event.send.draft
        member("delay_id", id)
        member("room_id", pending.event.send.roomID.raw)
        member("type", draft.type.raw)
        optional("state_key", draft.stateKey?.raw)
        member("delay", Int64(clamping: pending.timing.delayMilliseconds))
        member("running_since", Int64(clamping: pending.timing.runningSince.milliseconds))
        member("content", raw: draft.content)
    }
}
