package import GatewayCore
import Homeserver
import Keyspace
package import MatrixModel
import Primitives
package import Reading

extension Gateway {
    /// Destroys the key of an account that has ended, and with it everything that was sealed under it on
    /// every replica, in every log and backup.
    package func erase(_ account: AccountView) async throws(MatrixError) {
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

extension PageLanguage {
    /// The error message for a user who may not erase their account yet.
    package var eraseLater: String {
        switch self {
        case .english:
            "This account cannot be erased yet, because an administrator granted access to it in the last 24 hours. Try again tomorrow."
        case .german:
            "Dieses Konto kann noch nicht gelöscht werden, weil ein Administrator in den letzten 24 Stunden Zugriff darauf gewährt hat. Versuchen Sie es morgen erneut."
        case .chinese:
            "管理员在过去 24 小时内授予过此账户的访问权限，因此暂时无法删除其数据。请明天再试。"
        }
    }
}
