package import GatewayCore
import Homeserver
import Keyspace
package import MatrixModel
import Primitives
package import Queries

/// Erases a deactivated account by destroying its content keys.
extension Gateway {
    /// Destroys the key of a deactivated account and the keys of its server notice rooms.
    /// Everything encrypted with them becomes unreadable on every replica and in every log and
    /// backup.
    package func erase(_ account: AccountView) async throws(MatrixError) {
        let noticeKeyIDs: [UInt64]
        do {
            noticeKeyIDs = try await noticeKeys(of: account.userID)
        } catch {
            throw matrixError(of: error, "notice")
        }
        _ = try await perform(.destroyKeys(DestroyKeys([account.keyID] + noticeKeyIDs)), in: .keys)
        // The user's files can no longer be decrypted. If this call fails, each partition's leader
        // removes them later.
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
