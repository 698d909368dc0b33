package import Homeserver
import MatrixModel

extension ApprovalResponse {
    /// Whether the request has been approved.
    package enum State: String, AdminChoice { case pending, approved }
}

/// The state of an account. If several cases apply, the last one counts.
package enum UserStatus: String, AdminChoice {
    case active
    case neverSignedIn = "never-signed-in"
    case suspended, expired, locked
    /// The account of the server or of an integration.
    case system
    case deactivated
}

/// The relation of an account to the organisation. Only `staff` belongs to the built-in group.
package enum UserKind: String, AdminChoice { case staff, external, other }

/// The value by which `user.list` sorts accounts.
package enum UserOrder: String, AdminChoice { case id, name, created, activity }

extension RoomKind: AdminChoice {}

extension UserImportRequest {
    /// The maximum size of `csv` in UTF-8.
    package static let bytesMax = 2 << 20
    /// The maximum size of a file or an HTTP body, which allows for UTF-16 or for JSON escapes.
    package static let encodedBytesMax = 2 * bytesMax + (16 << 10)

    /// Permits the changes to accounts in use that a dry run reports.
    package mutating func allowSignInChanges(
        reportedBy run: (Self) throws -> Approvable<UserImportResponse>
    ) rethrows {
        guard !dryRun,
            case .completed(let preview) = try run(Self(csv: csv, provider: provider, dryRun: true))
        else { return }
        signInChanges = preview.signInChanges
    }
}

extension SignInLinksResponse {
    /// The header and the rows of a file for a mail merge.
    package var table: [[String]] {
        let rows = links.map { (item: SignInLink) -> [String] in
            [String(item.userID.localpart), item.displayName ?? "", item.email ?? "", item.link]
        }
        return [["username", "display_name", "email", "link"]] + rows
    }
}

extension UserListResponse {
    package init(users: [UserSummary], total: Int, next: String? = nil) {
        (self.users, self.total, self.next) = (users, Int64(total), next)
    }
}

extension UserResponse {
    /// Whether a logout of all devices can delete the only copy of the user's message keys.
    package var risksHistoryLoss: Bool { !keyBackup && !devices.isEmpty }
}
