import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `GET /_matrix/client/unstable/org.matrix.msc1763/retention/configuration`
/// <https://github.com/matrix-org/matrix-spec-proposals/pull/1763>
extension Endpoint {
    static let retentionConfiguration = Endpoint(
        .get,
        "/retention/configuration",
        prefixes: ["/_matrix/client/unstable/org.matrix.msc1763"],
        by: .userOrService,
        counts: .request
    ) { call in
        let policy = try await call.gateway.reading.latestRetention().policy
        func json(_ lifetime: UInt64) -> JSONValue { .integer(Int64(clamping: lifetime)) }
        var (policies, limits): (JSONValue, JSONValue) = ([:], [:])
        if let lifetime = policy.defaultLifetime {
            policies["*"] = ["max_lifetime": json(lifetime)]
        }
        // Without bounds, a room cannot differ from the default.
        if let bounds = policy.bounds ?? policy.defaultLifetime.map({ .init(min: $0, max: $0) }) {
            var range: JSONValue = ["min": json(bounds.min)]
            range["max"] = bounds.max.map(json)
            limits["max_lifetime"] = range
        }
        return Reply(["policies": policies, "limits": limits])
    }
}
