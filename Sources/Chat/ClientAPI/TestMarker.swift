#if TEST_FEATURE_LEVEL
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries

/// `PUT` and `GET /_warbler/test/v1/marker`: the feature of the test-only level, which stores one
/// number. The endpoints have a table of their own, so that no reference page lists them.
extension ClientServices {
    /// A data partition, because its leader may differ from that of the control partition.
    private static let markerPartition = PartitionID(1)

    static let testMarkerEndpoints = EndpointTable([
        (
            .chat,
            [
                Endpoint(
                    .put,
                    "/marker",
                    prefixes: ["/_warbler/test/v1"],
                    by: .userOrService,
                    counts: .request
                ) { call in
                    guard let value = try call.body().integer("value") else {
                        throw MatrixError.invalidParam("'value' must be an integer")
                    }
                    let marker = SetTestMarker(UInt64(bitPattern: value))
                    try await call.perform(.setTestMarker(marker), in: markerPartition)
                    return .empty
                },
                Endpoint(
                    .get,
                    "/marker",
                    prefixes: ["/_warbler/test/v1"],
                    by: .userOrService,
                    counts: .request
                ) { call in
                    guard let value = try await call.gateway.reading.testMarker(in: markerPartition)
                    else { throw MatrixError.notFound("No marker has been set") }
                    return Reply(["value": .integer(Int64(bitPattern: value))])
                },
            ]
        )
    ])
}
#endif
