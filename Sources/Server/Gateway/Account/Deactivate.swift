import HTTPService
import Homeserver
import Identity
import Keyspace
import MatrixModel
import Primitives
import Reading

/// `POST /_matrix/client/v3/account/deactivate`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3accountdeactivate>
extension Endpoint {
    static let deactivate = Endpoint(.post, "/account/deactivate") { call in
        let body = try call.optionalBody()
        let erase = try body.flag("erase") ?? false
        if erase, try await !call.gateway.mayEraseItself(call.user) {
            throw MatrixError.forbidden(AccountWords.of(PageLanguage(call)).eraseLater)
        }
        let account = try await call.confirm(body)
        try await call.gateway.keepingAnOwner(without: call.user) {
            try await call.perform(
                .deactivateAccount(DeactivateAccount(userID: call.user, erase: erase)),
                confirmedBy: account
            )
        }
        if erase { try await call.gateway.erase(account) }
        return Reply(["id_server_unbind_result": "no-support"])
    }
}

extension Gateway {
    /// Destroys the key of an account that has ended, and with it everything that was sealed under it on
    /// every replica, in every log and backup.
    func erase(_ account: AccountView) async throws(MatrixError) {
        let said: [UInt64]
        do {
            said = try await noticeKeys(of: account.userID)
        } catch {
            throw explanation(of: error, "notice")
        }
        _ = try await perform(.destroyKeys(DestroyKeys([account.keyID] + said)), in: .keys)
        // Nothing opens their files any more. What this leaves on the disks, each partition's leader removes later.
        _ = try? await removeMedia(of: account.userID)
    }
}
