import ChangeFeeds
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MultiRaft
import Primitives
import Reading

/// `GET /_matrix/client/v3/sync`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3sync>
extension Endpoint {
    static let sync = Endpoint(
        .get,
        "/sync",
        work: .startWithServices { call, responder, services in
            do throws(MatrixError) {
                call.wait(try call.syncRequest(), responder, in: services.syncs)
            } catch {
                responder.respond(call.gateway.response(to: error))
            }
        }
    )
}

extension Call {
    fileprivate func syncRequest() throws(MatrixError) -> SyncRequest {
        var sync = try SyncRequest(requester: requester, query: { request.query($0) })
        sync.timeout = min(sync.timeout, settings.limits.longPollMilliseconds)
        return sync
    }

    func wait(_ request: SyncRequest, _ responder: Responder, in syncs: SyncWaiter) {
        let gateway = gateway
        gateway.reading.presence?.sync(
            user,
            session.deviceID,
            saying: self.request.query("set_presence").flatMap { Presence($0) },
            waiting: request.timeout
        )
        let partition = session.partition
        let (user, address) = (user, self.request.remoteAddress)
        let ticket = syncs.start(request) { result in
            switch result {
            // It may have waited for long, and this node have lost touch meanwhile.
            case .success where gateway.remembered.isLost(partition):
                responder.respond(gateway.response(to: .outOfTouch))
            // Or a list have changed.
            case .success where !gateway.admits(address, as: gateway.role(of: user), at: .client):
                responder.respond(gateway.response(to: .notFromHere))
            case .success(let body): responder.respond(HTTPResponse(json: body))
            case .failure(let error): responder.respond(gateway.response(to: error))
            }
        }
        responder.onClose { syncs.cancel(ticket) }
        confirmSession(of: ticket, in: syncs)
    }

    /// Listen, then look: a token that became void before its poll was known to wait is noticed
    /// here, a later one by the waiter.
    private func confirmSession(of ticket: SyncTicket, in syncs: SyncWaiter) {
        guard let authenticated, !gateway.isCached(authenticated.mac) else { return }
        let gateway = gateway
        gateway.run(request.template) {
            let now = try await gateway.current(authenticated.mac, of: authenticated.session)
            switch now?.isLocked {
            case nil: syncs.revoke(ticket)
            case true?: syncs.release(ticket)
            case false?: break
            }
        }
    }
}
