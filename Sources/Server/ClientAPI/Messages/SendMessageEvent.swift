import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// `PUT /_matrix/client/v3/rooms/{roomId}/send/{eventType}/{txnId}`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3roomsroomidsendeventtypetxnid>
extension Endpoint {
    static let sendMessageEvent = Endpoint(
        .put,
        "/rooms/{roomId}/send/{eventType}/{txnId}",
        rate: .message,
        work: .start { call, responder in
            do throws(MatrixError) {
                call.sendMessage(try call.content(), responder)
            } catch {
                guard error.code == .badJSON else {
                    return responder.respond(call.gateway.response(to: error))
                }
                // Old rooms take some of it: to read which is nothing for an event loop.
                call.gateway.run(call.request.template, responder) {
                    let content = try await call.content(in: try call.roomID())
                    call.sendMessage(content, responder)
                    return nil
                }
            }
        }
    )
}

extension Call {
    fileprivate func sendMessage(_ content: Content, _ responder: Responder) {
        send(responder) { () throws(MatrixError) in
            let type = path("eventType")
            try MatrixError.checkKey(type, "The event type")
            var draft = EventIntent(
                type: ByteString(type),
                content: content.bytes,
                relation: Relation(of: content.view)
            )
            if draft.type == "m.room.redaction" {
                let target = try content.view.needText("redacts")
                draft.redacts = try EventID.parse(target, in: "redacts")
            }
            return (draft, "send/" + type)
        }
    }

    /// Sends a room event under the client's transaction ID, from the event loop and without a
    /// task: this is the road that most requests take.
    /// - Parameter make: the event, and what besides the room the transaction ID is scoped to.
    func send(
        _ responder: Responder,
        _ make: () throws(MatrixError) -> (draft: EventIntent, route: String)
    ) {
        do throws(MatrixError) {
            let roomID = try roomID()
            let transactionID = try transactionID()
            let (draft, route) = try make()
            let command = Command(
                id: commandID(route, roomID, transactionID),
                answerLifetime: Command.clientLifetime,
                action: .sendEvent(
                    SendEvent(
                        roomID: roomID,
                        sender: user,
                        senderKeyID: session.keyID,
                        deviceID: session.deviceID,
                        transactionID: transactionID,
                        draft: draft
                    )
                )
            )
            gateway.submit(command, to: partition(of: roomID), self, responder, \.eventReply)
        } catch {
            responder.respond(gateway.response(to: error))
        }
    }

    /// The command ID of a transaction: the same for every retry of the same device on the same
    /// path, and for nobody else.
    func commandID(
        _ route: String,
        _ place: some MatrixIdentifier,
        _ transactionID: ByteString
    ) -> CommandID {
        var writer = ByteWriter(reserving: 256)
        writer.string(user)
        writer.string(session.deviceID)
        writer.string(route)
        writer.string(place)
        writer.string(transactionID)
        return CommandID(of: writer.bytes)
    }
}

extension Relation {
    /// What `m.relates_to` says, in the shape that projections index; nil for none or another.
    init?(of content: JSONView) {
        guard let relates = content["m.relates_to"], let kind = relates["rel_type"]?.string,
            let text = relates["event_id"]?.string, kind.utf8.count <= 255,
            let target = EventID(text)
        else { return nil }
        self.init(kind: ByteString(kind), eventID: target)
    }
}
