import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Queries

/// `PUT /_matrix/client/v3/rooms/{roomId}/send/{eventType}/{txnId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3roomsroomidsendeventtypetxnid>
extension Endpoint {
    static let sendMessageEvent = Endpoint(
        .put,
        "/rooms/{roomId}/send/{eventType}/{txnId}",
        by: .userOrService,
        counts: .message,
        rate: .message,
        options: .whileSuspended,
        work: .start { call, responder in
            let type = ByteString(call.path("eventType"))
            // `call.settings` would copy all settings.
            if !call.policies.newRoomEncryption.mayForbid(type) {
                do throws(MatrixError) {
                    return call.sendMessage(try call.content(), responder)
                } catch {
                    // Older room versions accept some content that is not canonical JSON.
                    guard error.code == .badJSON else {
                        return responder.respond(call.gateway.response(to: error))
                    }
                }
            }
            // The room's state must not be read on an event loop.
            call.run(responder) {
                let roomID = try call.roomID()
                let content = try await call.content(call.body(), in: roomID)
                try await call.checkEncryption(of: type, in: roomID)
                try await call.reconfirmIfLate()
                call.sendMessage(content, responder)
                return nil
            }
        }
    )
}

extension Call {
    /// Sends or schedules the message event whose room, type and transaction ID are in the path.
    func sendMessage(_ content: Content, delay: UInt64? = nil, _ responder: Responder) {
        send(responder, delay: delay) { () throws(MatrixError) in
            let type = path("eventType")
            try MatrixError.checkKey(type, "The event type")
            var draft = EventIntent(
                type: ByteString(type),
                content: content.bytes,
                relation: Relation(of: content.view)
            )
            if draft.type == "m.room.redaction" {
                let target = try content.view.requiredText("redacts")
                draft.redacts = try EventID.parse(target, in: "redacts")
            }
            try EventContent.check(content.view, of: draft.type)
            return (draft, "send/" + type)
        }
    }

    /// Sends a room event with the client's transaction ID. It runs on the event loop without a
    /// task, because this is the most common request.
    ///
    /// - Parameter delay: A delay in milliseconds, which replaces the one in the query.
    /// - Parameter make: Returns the event and the route that, with the room, scopes the
    ///   transaction ID.
    func send(
        _ responder: Responder,
        delay: UInt64? = nil,
        _ make: () throws(MatrixError) -> (draft: EventIntent, route: String)
    ) {
        do throws(MatrixError) {
            let roomID = try roomID()
            let transactionID = try transactionID()
            let delay = delay == nil ? try delayMilliseconds() : delay
            var (draft, route) = try make()
            // A suspended user may only redact their own events.
            var mustOwn: EventID?
            if session.isSuspended {
                guard let target = draft.redacts else { throw MatrixError.suspended }
                mustOwn = target
                // A reason, a mention or a relation would let the user post through the redaction.
                let content: JSONValue = ["redacts": .string(target.raw)]
                draft = EventIntent(type: draft.type, content: content.serialized())
                draft.redacts = target
            }
            let event = SendEvent(
                roomID: roomID,
                sender: user,
                senderKeyID: session.keyID,
                deviceID: session.deviceID,
                transactionID: transactionID,
                draft: draft
            )
            if let delay {
                let id = commandID("delay/" + route, roomID, transactionID)
                run(responder) {
                    let reply = try await sendLater(event, afterMilliseconds: delay, as: id)
                    return HTTPResponse(json: reply.body)
                }
                return
            }
            let command = Command(
                id: commandID(route, roomID, transactionID),
                resultLifetime: Command.clientLifetime,
                action: try action(sending: event)
            )
            guard let target = mustOwn else {
                gateway.submit(command, to: partition(of: roomID), self, responder, \.eventReply)
                return
            }
            run(responder) {
                guard try await latest(roomID).room(roomID)?.sender(of: target) == user else {
                    throw MatrixError.suspended
                }
                try await reconfirmIfLate()
                gateway.submit(command, to: partition(of: roomID), self, responder, \.eventReply)
                return nil
            }
        } catch {
            responder.respond(gateway.response(to: error))
        }
    }

    /// Returns the command ID of a transaction. It is the same only for retries from the same
    /// device on the same path.
    func commandID(
        _ route: String,
        _ scope: some MatrixIdentifier,
        _ transactionID: ByteString
    ) -> CommandID {
        var writer = ByteWriter(reserving: 256)
        writer.string(user)
        writer.string(session.deviceID)
        writer.string(route)
        writer.string(scope)
        writer.string(transactionID)
        return CommandID(of: writer.bytes)
    }
}
