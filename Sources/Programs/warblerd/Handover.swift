import Glibc
import HTTPService
import Logging
import MultiRaft
import NodeStorage
import Observability
import Partitions
import Platform
import Primitives

/// The first phase of a graceful stop, in which a node that already reports itself as not ready
/// continues to serve while its leaderships and its clients move to the other nodes.
struct Handover {
    let node: RocksNode
    let frontend: HTTPFrontend
    let logger: Logger

    /// The time limit for the transfers, which allows several attempts for each partition.
    private static let transferMilliseconds: UInt64 = 5_000
    /// The time limit for requests to cease. A load balancer that checks `/readyz` every second
    /// and needs two failures stops sending requests within this time.
    private static let trafficMilliseconds: UInt64 = 3_000
    /// The time without a new request after which the clients are considered to have moved. It
    /// exceeds the interval of such checks, so they keep an idle node running. Otherwise the node
    /// could restart unnoticed, and the load balancer would send it clients while it is not ready.
    private static let quietMilliseconds: UInt64 = 1_500

    /// Blocks until the node may stop, for at most `limit` milliseconds. Returns immediately if the
    /// other nodes cannot serve without this one.
    func run(withinMilliseconds limit: UInt64) {
        guard node.handoverProgress != .impossible else { return }
        let began = MonotonicTime.now
        node.beginHandover()
        // A load balancer that forwards TCP can move a client only when the client reconnects.
        frontend.server.endKeepAlive()
        var (requests, lastRequest) = (frontend.requestCount, began)
        while case let progress = node.handoverProgress, progress != .impossible {
            let now = MonotonicTime.now
            if case let count = frontend.requestCount, count != requests {
                (requests, lastRequest) = (count, now)
            }
            let elapsed = now.milliseconds(since: began)
            let isQuiet = now.milliseconds(since: lastRequest) >= Self.quietMilliseconds
            if progress == .complete, isQuiet || elapsed >= min(Self.trafficMilliseconds, limit) {
                return logger.log(.info, "leadership handed over")
            }
            if elapsed >= min(Self.transferMilliseconds, limit) {
                return logger.log(.warning, "leadership handover timed out; stopping anyway")
            }
            usleep(20_000)
        }
    }
}
