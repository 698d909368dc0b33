import GatewayCore
import HTTPService
import MatrixModel
import Queries
import Sync

/// `POST /_matrix/client/unstable/org.matrix.simplified_msc3575/sync`, as Element X uses it.
/// <https://github.com/matrix-org/matrix-spec-proposals/pull/4186>
extension Endpoint {
    static let slidingSync = Endpoint(
        .post,
        "/org.matrix.simplified_msc3575/sync",
        prefixes: ["/_matrix/client/unstable"],
        by: .userOrService,
        counts: .sync,
        options: .whileSuspended,
        work: .startWithServices { call, responder, services in
            do throws(MatrixError) {
                call.wait(try call.slidingRequest(services.syncs), responder, in: services.syncs)
            } catch {
                responder.respond(call.gateway.response(to: error))
            }
        }
    )
}

extension Call {
    fileprivate func slidingRequest(_ syncs: SyncWaiter) throws(MatrixError) -> SyncRequest {
        // The timeout and presence parameters are the same as for `/sync`.
        let plain = try SyncRequest(requester: requester) {
            $0 == "timeout" || $0 == "set_presence" ? request.query($0) : nil
        }
        return SyncRequest(
            requester: requester,
            position: request.query("pos"),
            timeout: min(plain.timeout, settings.limits.longPollMilliseconds),
            try syncs.sliding(request.body, of: requester) { () throws(MatrixError) in
                try SlidingSyncParameters(parsing: optionalBody())
            }
        )
    }
}
