import GatewayCore
import HTTPService
import MatrixModel

/// `GET /_matrix/client/versions`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientversions>
extension Endpoint {
    static let versions = Endpoint(
        .get,
        "/_matrix/client/versions",
        prefixes: [""],
        by: .anyone,
        from: .anywhere,
        counts: .request
    ) {
        call in
        Reply([
            "versions": .array(["r0.6.1"] + (1...19).map { .string("v1.\($0)") }),
            "unstable_features": .object(servedFeatures + call.policies.newRoomEncryption.flags),
        ])
    }

    /// The feature flags that clients check before using features outside the advertised versions.
    /// Each is true exactly if its endpoint is served.
    static let features: [(name: String, endpoint: String)] = [
        // Threads, with their receipts and notification counts.
        ("org.matrix.msc3440.stable", "GET /_matrix/client/v1/rooms/{roomId}/threads"),
        (
            "org.matrix.msc3771",
            "POST /_matrix/client/v3/rooms/{roomId}/receipt/{receiptType}/{eventId}"
        ),
        ("org.matrix.msc3773", "GET /_matrix/client/v1/rooms/{roomId}/threads"),
        // Recursive relations.
        ("org.matrix.msc3981", "GET /_matrix/client/v1/rooms/{roomId}/relations/{eventId}"),
        // Private receipts.
        (
            "org.matrix.msc2285.stable",
            "POST /_matrix/client/v3/rooms/{roomId}/receipt/{receiptType}/{eventId}"
        ),
        // Public rooms by type.
        ("org.matrix.msc3827.stable", "POST /_matrix/client/v3/publicRooms"),
        ("org.matrix.msc3952_intentional_mentions", "GET /_matrix/client/v3/pushrules/"),
        // Pushes for all encrypted events, which "mentions only" needs in Element X.
        ("org.matrix.msc4028", "POST /_matrix/client/v3/pushers/set"),
        // Sliding sync, which Element X requires.
        (
            "org.matrix.simplified_msc3575",
            "POST /_matrix/client/unstable/org.matrix.simplified_msc3575/sync"
        ),
        // Authenticated media.
        (
            "org.matrix.msc3916.stable",
            "GET /_matrix/client/v1/media/download/{serverName}/{mediaId}"
        ),
        // Custom profile fields.
        ("uk.tcpip.msc4133.stable", "PUT /_matrix/client/v3/profile/{userId}/{keyName}"),
        ("uk.half-shot.msc2666.query_mutual_rooms.stable", "GET /_matrix/client/v1/mutual_rooms"),
        (
            "uk.half-shot.msc2666.query_mutual_rooms",
            "GET /_matrix/client/unstable/uk.half-shot.msc2666/user/mutual_rooms"
        ),
        // Dehydrated devices.
        (
            "org.matrix.msc3814",
            "GET /_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device"
        ),
        // Delayed events, which remove a crashed client from a call.
        ("org.matrix.msc4140", "GET /_matrix/client/unstable/org.matrix.msc4140/delayed_events"),
    ]

    private static let servedFeatures: [JSONValue.Member] = {
        let served = Set(
            ClientServices.endpoints.routes.map { "\($0.method.name) \($0.template)" }
        )
        return features.map { .init($0.name, .bool(served.contains($0.endpoint))) }
    }()
}
