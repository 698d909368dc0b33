import Egress
import Queries
import Synchronization

/// The dependencies and the state that all shards of a `PushService` share.
final class PushContext: Sendable {
    let settings: PushService.Settings
    let readService: ReadService
    let client: EgressClient
    let isInactive: @Sendable (TokenOwner) -> Bool
    let report: @Sendable (any Error) -> Void
    let perform: PushService.Perform
    let limiter = Mutex(RequestLimiter())
    let outages = Mutex(GatewayOutages())
    let progress = Mutex(PushProgress())
    let sent = Atomic<Int>(0)
    let failed = Atomic<Int>(0)

    init(
        _ settings: PushService.Settings,
        readService: ReadService,
        client: EgressClient,
        isInactive: @escaping @Sendable (TokenOwner) -> Bool,
        report: @escaping @Sendable (any Error) -> Void,
        perform: @escaping PushService.Perform
    ) {
        self.settings = settings
        self.readService = readService
        self.client = client
        self.isInactive = isInactive
        self.report = report
        self.perform = perform
    }

    /// Ends a request that the limiter has begun, and passes its place to a waiting request.
    func end(_ request: PushRequest) {
        for next in limiter.withLock({ $0.end(request) }) { next.shard.proceed(with: next) }
    }
}
