import Accounts
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries

/// The benchmark route `POST /_warbler/bench/members/{roomId}`, available only with `--bench`.
///
/// It creates the accounts named in the body (separated by spaces) and joins them to the room,
/// using the same commands as a client. The accounts have no usable password, so no hashing is
/// needed and 100,000 members can join within a minute.
struct MembersRoute: Sendable {
    static let template = "/_warbler/bench/members/{roomId}"

    private let accountService: AccountService
    private var gateway: Gateway { accountService.gateway }

    init(_ accountService: AccountService) { self.accountService = accountService }

    func add(to router: inout Router<HTTPRoute>) {
        router.add(
            .post,
            Self.template,
            for: .bench,
            HTTPRoute { request, responder in
                Task {
                    do {
                        // A malformed ID names no room, so the command is rejected.
                        let room = RoomID(trusted: request.parameters["roomId"] ?? "")
                        for name in request.body.split(separator: UInt8(ascii: " ")) {
                            try await join(String(decoding: name, as: UTF8.self), room)
                        }
                        responder.respond(HTTPResponse(json: Array("{}".utf8)))
                    } catch let error as MatrixError {
                        responder.respond(HTTPResponse(status: error.status, json: error.body))
                    } catch {
                        responder.respond(HTTPResponse(status: 500, json: Array("{}".utf8)))
                    }
                }
            }
        )
    }

    private func join(_ name: String, _ roomID: RoomID) async throws {
        let accounts = AccountAdministration(accountService)
        let user = try await accounts.create(name, passwordHash: "*")
        let member = Member(
            userID: user,
            keyID: try await accounts.find(user.raw).keyID,
            displayName: name,
            avatarURL: nil
        )
        let event = EventIntent(
            type: "m.room.member",
            stateKey: ByteString(user),
            content: Array(#"{"displayname":"\#(name)","membership":"join"}"#.utf8),
            subject: member
        )
        let send = SendEvent(
            roomID: roomID,
            sender: user,
            senderKeyID: member.keyID,
            draft: event
        )
        _ = try await gateway.perform(.sendEvent(send), in: gateway.node.map.partition(of: roomID))
    }
}
