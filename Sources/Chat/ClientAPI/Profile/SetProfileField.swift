import GatewayCore
import HTTPService
import Homeserver
import MatrixModel

/// `PUT /_matrix/client/v3/profile/{userId}/{keyID}`, for all fields except the display name and
/// avatar.
/// <https://spec.matrix.org/v1.19/client-server-api/#put_matrixclientv3profileuseridkeyname>
extension Endpoint {
    static let setProfileField = Endpoint(
        .put,
        "/profile/{userId}/{keyName}",
        by: .userOrService,
        counts: .request,
        rate: .profile
    ) { call in
        let name = try call.profileField()
        guard let value = try call.body()[name] else { throw MatrixError.missingParam(name) }
        // A percent-encoded name of one of the two standard fields also reaches this route.
        guard name != "displayname", name != "avatar_url" else {
            throw MatrixError.invalidParam("Write \(name) in the path without percent-encoding")
        }
        if name == "m.tz" { _ = try call.body().text("m.tz") }
        let field = JSONValue.Member(name, JSONValue(value))
        try await call.editProfile { profile in
            if let index = profile.customFields.firstIndex(where: { $0.key == name }) {
                profile.customFields[index] = field
            } else {
                profile.customFields.append(field)
            }
        }
        return .empty
    }
}

/// `DELETE /_matrix/client/v3/profile/{userId}/{keyID}`
/// <https://spec.matrix.org/v1.19/client-server-api/#delete_matrixclientv3profileuseridkeyname>
extension Endpoint {
    static let deleteProfileField = Endpoint(
        .delete,
        "/profile/{userId}/{keyName}",
        by: .userOrService,
        counts: .request,
        rate: .profile
    ) { call in
        let name = try call.profileField()
        try await call.editProfile { profile in
            switch name {
            case "displayname": profile.displayName = nil
            case "avatar_url": profile.avatarURL = nil
            default: profile.customFields.removeAll { $0.key == name }
            }
        }
        return .empty
    }
}

extension Call {
    /// Validates and returns the field name in the path, which must refer to the caller's own
    /// profile.
    fileprivate func profileField() throws(MatrixError) -> String {
        _ = try ownUser()
        let name = path("keyName")
        guard name.utf8.count <= 255 else {
            throw MatrixError(
                .keyTooLarge,
                "A profile field name must not be longer than 255 bytes"
            )
        }
        let parts = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let isKnown = ["displayname", "avatar_url"].contains(name)
        let isNamespaced =
            parts.count > 1
            && parts.allSatisfy { part in
                guard let first = part.first,
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(first)
                else { return false }
                return part.allSatisfy {
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
                        || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                        || $0 == UInt8(ascii: "_")
                }
            }
        guard isKnown || isNamespaced else {
            throw .invalidParam(
                "A profile field name must be displayname, avatar_url, m.tz or a namespaced identifier such as org.example.name"
            )
        }
        return name
    }
}
