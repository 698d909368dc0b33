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
            // Ruma reads the first name, and matrix-js-sdk the second.
            for name: StaticString in ["delayed_events", "scheduled"] {
                reply.key(name)
                reply.array { list in
                    for (id, event) in pending { list.object { $0.describe(event, id: id) } }
                }
            }
        }
    }

    static let getDelayedEvent = Endpoint(
        .get,
        "/delayed_events/{delayId}",
        prefixes: delayedEventPrefixes,
        by: .userOnly,
        counts: .request,
        options: .returnsSecret
    ) { call in
        let event = try await call.delayedEvent(call.path("delayId"))
        return Reply { $0.describe(event, id: call.path("delayId")) }
    }
}

/// `PUT /_matrix/client/unstable/org.matrix.msc4140/rooms/{roomId}/delayed_event/{eventType}/{txnId}`
extension Endpoint {
    static let scheduleDelayedEvent = Endpoint(
        .put,
        "/rooms/{roomId}/delayed_event/{eventType}/{txnId}",
        prefixes: delayedEventPrefixes,
        by: .userOnly,
        counts: .message,
        rate: .message,
        options: .returnsSecret,
        work: .start { call, responder in
            call.run(responder) {
                let (body, roomID) = (try call.body(), try call.roomID())
                // Ruma uses the earlier name of the field.
                guard let delay = try body.integer("delay_ms") ?? body.integer("delay"), delay > 0
                else { throw MatrixError.invalidParam("delay_ms must be a positive integer") }
                let type = ByteString(call.path("eventType"))
                let view = try body.requiredObject("content")
                if let key = try body.text("state_key") {
                    let id = call.commandID(
                        "delay/send/\(type.raw)",
                        roomID,
                        try call.transactionID()
                    )
                    let reply = try await call.setState(
                        type,
                        ByteString(key),
                        to: view,
                        delay: UInt64(delay),
                        as: id
                    )
                    return HTTPResponse(json: reply.body)
                }
                let content = try await call.content(view, in: roomID)
                try await call.checkEncryption(of: type, in: roomID)
                try await call.reconfirmIfLate()
                call.sendMessage(content, delay: UInt64(delay), responder)
                return nil
            }
        }
    )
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
        as id: CommandID?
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
        member("delay_ms", Int64(clamping: pending.timing.delayMilliseconds))
        member("running_since", Int64(clamping: pending.timing.runningSince.milliseconds))
        member("content", raw: draft.content)
    }
}
