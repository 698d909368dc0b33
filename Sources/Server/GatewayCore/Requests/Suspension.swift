import HTTPService
package import MatrixModel

/// The endpoints that a suspended user may call.
///
/// - SeeAlso: Matrix Client-Server API, "Account suspension".
extension EndpointDescriptor {
    /// Whether a suspended user may call the endpoint. A new endpoint that is not a GET is closed
    /// to suspended users until it is listed here.
    var isOpenToSuspended: Bool {
        method == .get || path.hasSuffix("/sync") || Self.pathsWhileSuspended.contains(path)
            || Self.prefixesWhileSuspended.contains { path.hasPrefix($0) }
    }

    private static let pathsWhileSuspended: Set = [
        "/login/get_token", "/logout", "/logout/all", "/delete_devices", "/devices/{deviceId}",
        "/account/password", "/account/deactivate",
        "/rooms/{roomId}/leave", "/rooms/{roomId}/forget",
        // Clients need these for reading.
        "/publicRooms", "/user_directory/search", "/search", "/pushers/set",
        "/rooms/{roomId}/receipt/{receiptType}/{eventId}", "/rooms/{roomId}/read_markers",
        "/user/{userId}/filter", "/user/{userId}/account_data/{type}",
        // Only administrators see reports.
        "/rooms/{roomId}/report", "/rooms/{roomId}/report/{eventId}", "/users/{userId}/report",
        // These two handlers accept only redactions of the user's own events.
        "/rooms/{roomId}/redact/{eventId}/{txnId}", "/rooms/{roomId}/send/{eventType}/{txnId}",
    ]

    /// Device verification, cross-signing, key backup and private settings.
    private static let prefixesWhileSuspended = [
        "/keys/", "/sendToDevice/", "/room_keys/", "/dehydrated_device", "/pushrules/",
        "/user/{userId}/rooms/",
    ]
}

extension MatrixError {
    package static let suspended = MatrixError(
        .userSuspended,
        "You cannot do this while your account is suspended. Contact an administrator."
    )
}
