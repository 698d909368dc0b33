package import Accounts
import ChangeFeeds
package import GatewayCore
package import HTTPService
import MatrixModel
package import Media
import Platform
import Primitives
import Queries

/// An endpoint of the Matrix Client-Server API.
typealias Endpoint = ServiceEndpoint<ClientServices>

/// The services that the endpoints of the Matrix Client-Server API use in addition to the gateway.
package final class ClientServices: Sendable {
    /// Every endpoint of this module.
    package static let endpoints = EndpointTable(groups: Endpoint.groups)

    let accounts: AccountService
    let syncs: SyncWaiter
    let files: FileTransfers

    /// Creates the services.
    ///
    /// - Parameter media: The store of uploaded files. `stop` stops it.
    /// - Parameter previewer: The service for URL previews, if they are enabled. `stop` stops it.
    package init(_ accounts: AccountService, media: MediaLibrary, previewer: URLPreviewer? = nil) {
        let gateway = accounts.gateway
        let (reading, pool, timers) = (gateway.reading, gateway.pool, gateway.timers)
        self.accounts = accounts
        files = FileTransfers(media, previewer, gateway)
        syncs = SyncWaiter(
            service: reading,
            limits: gateway.settings.longPolls,
            execute: { pool.submit($0) },
            executeAll: { pool.submit(all: $0) },
            executeInLane: { pool.submit(in: $0, $1) },
            // One queued job may be the background queue's own.
            hasQueuedRequests: { pool.waiting > 1 },
            schedule: { timers.schedule(afterMilliseconds: $0, $1) },
            cpuTime: coarseThreadNanoseconds,
            onWorkDone: { gateway.chargeThreadTime($1, to: $0) }
        )
        // Observers run in the order of registration, so the gateway has already evicted the session
        // from its cache. `confirmSession` depends on that order.
        reading.whenTokensEnd { [syncs] user, devices in syncs.revoke(user, devices: devices) }
        reading.whenLocked { [syncs] user in syncs.release(user) }
        reading.whenPartitionReplaced { [syncs] in syncs.interruptAll(in: $0) }
    }

    /// Adds every endpoint to a router.
    package func addRoutes(to router: inout Router<HTTPRoute>) {
        Self.endpoints.add(to: &router, gateway: accounts.gateway, services: self)
        #if TEST_FEATURE_LEVEL
        if accounts.gateway.node.release == .next {
            Self.testMarkerEndpoints.add(to: &router, gateway: accounts.gateway, services: self)
        }
        #endif
    }

    /// Responds to all waiting sync requests. Call it when the node starts to drain.
    package func releaseLongPolls() { syncs.releaseAll() }

    /// The number of sync requests that are waiting or being computed.
    package var waitingSyncs: Int { syncs.count }

    /// Stops the media threads. Call it from the closure of `Gateway.stop`.
    package func stop() {
        files.previewer?.stop()
        files.media.stop()
    }
}

extension EndpointWork where Services == ClientServices {
    /// Creates the work of an endpoint that verifies or changes credentials.
    static func account(_ answer: @escaping @Sendable (AccountCall) async throws -> Reply) -> Self {
        .json { call, services in try await answer(AccountCall(call, services.accounts)) }
    }
}
