import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `GET /_matrix/client/v3/profile/{userId}/{keyID}`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3profileuseriddisplayname>
extension Endpoint {
    static let getProfileField = Endpoint(
        .get,
        "/profile/{userId}/{keyName}",
        by: .profileReader,
        counts: .request,
        options: .localReads
    ) { call in
        let profile = try await call.profile()
        switch call.path("keyName") {
        case "displayname": return Reply { $0.optional("displayname", profile.displayName) }
        case "avatar_url": return Reply { $0.optional("avatar_url", profile.avatarURL) }
        case let name:
            guard let field = profile.customFields.first(where: { $0.key == name }) else {
                throw MatrixError.notFound("Profile field not found")
            }
            return Reply(JSONValue.object([field]))
        }
    }
}

extension Call {
    /// Returns the profile of the user in the path, or throws a 404 error.
    func profile() async throws -> Profile {
        guard let user = UserID(path("userId")) else {
            throw MatrixError.invalidParam("Invalid user ID")
        }
        try await provision([user])
        guard let account = try await latest(user).account(user) else {
            throw MatrixError.notFound("User not found on this server")
        }
        return try account.profile()
    }
}
