import MatrixModel
import Platform
import Primitives

/// The push gateways that have stopped responding to this node.
///
/// Users choose their gateways, so one counts only if it has responded to this process, and then
/// fails for two users.
struct GatewayOutages {
    private static let gatewaysMax = 1_024
    /// Longer than the longest delay between two attempts.
    private static let memoryMilliseconds: UInt64 = 11 * 60_000

    private enum State {
        case responding
        case failing(for: UserID)
        case down(lastAttempt: MonotonicTime)
    }

    private var gateways: [NetworkURL: State] = [:]

    var hasOutage: Bool {
        gateways.values.contains {
            guard case .down(let time) = $0 else { return false }
            return MonotonicTime.now.milliseconds(since: time) < Self.memoryMilliseconds
        }
    }

    mutating func record(_ request: PushRequest, hasResponse: Bool) {
        let url = request.url
        switch gateways[url] {
        case nil:
            if hasResponse, gateways.count < Self.gatewaysMax { gateways[url] = .responding }
        case _ where hasResponse: gateways[url] = .responding
        case .responding?, .failing(request.user)?: gateways[url] = .failing(for: request.user)
        default: gateways[url] = .down(lastAttempt: .now)
        }
    }
}
