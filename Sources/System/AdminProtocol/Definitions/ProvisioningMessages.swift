// swift-format-ignore-file

package import MatrixModel

/// The arguments of `user.edit`. An absent field stays unchanged, and an empty `email` removes the
/// address.
package struct UserEditRequest: Codable, Sendable {
    package let name: String
    package let displayName: String?
    package let email: String?
    package var kind: UserKind?
    /// The date or time at which an external account expires. It implies the kind `external`.
    package var expires: String?
    package init(name: String, displayName: String?, email: String?) {
        (self.name, self.displayName, self.email) = (name, displayName, email)
    }
}

/// The result of `user.edit`.
package struct UserEditResponse: Codable, Sendable {
    package let userID: UserID
    package let displayName: String?
    package let email: String?
    package var kind: UserKind?
    /// The time at which an external account expires.
    package var expiresAt: Int64?
    package init(userID: UserID, displayName: String?, email: String?) {
        (self.userID, self.displayName, self.email) = (userID, displayName, email)
    }
}

/// The arguments of `user.import`.
package struct UserImportRequest: Codable, Sendable {
    /// The maximum size of `csv` in UTF-8.
    package static let bytesMax = 2 << 20
    /// The maximum size of a file or an HTTP body, which allows for UTF-16 or for JSON escapes.
    package static let encodedBytesMax = 2 * bytesMax + (16 << 10)

    /// The text of the file.
    package let csv: String
    /// The provider of the column `sso_id`. It is optional if only one provider is configured.
    package let provider: String?
    package var dryRun: Bool
    /// The accounts in use whose address or sign-on identifier may change, as a dry run lists them.
    package var signInChanges: [String]?
    package init(csv: String, provider: String?, dryRun: Bool) {
        (self.csv, self.provider, self.dryRun) = (csv, provider, dryRun)
    }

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

/// The changes that `user.import` has made or, in a dry run, would make.
package struct UserImportResponse: Codable, Sendable {
    package let dryRun: Bool
    package var created: Int64 = 0
    package var updated: Int64 = 0
    package var unchanged: Int64 = 0
    /// The listed accounts that are deactivated or belong to the server or to an integration.
    package var skipped: [String]?
    /// The existing accounts for which the file names another region, which has no effect.
    package var regionUnchanged: [String]?
    package var groupsCreated: Int64 = 0
    package var groupMembersAdded: Int64 = 0
    package var groupMembersRemoved: Int64 = 0
    /// The number of users whose removal from rooms waits for `group.confirm`, if there are any.
    package var heldRemovals: Int64?
    /// The accounts in use whose address or sign-on identifier changes, or nil if there are none.
    package var signInChanges: [String]?
    package init(dryRun: Bool) { self.dryRun = dryRun }
}

/// The arguments of `user.sign-in-links`. Without `name`, the command covers all accounts.
package struct SignInLinksRequest: Codable, Sendable {
    package let name: String?
    /// Whether to send the links by email instead of returning them.
    package var send: Bool?
    /// Whether to include the users whose earlier email has not expired.
    package var resend: Bool?
    /// The language tag of the emails.
    package var language: String?
    package init(name: String?) { self.name = name }
}

/// The link with which one user signs in for the first time.
package struct SignInLink: Codable, Sendable {
    package let userID: UserID
    package let displayName: String?
    package let email: String?
    package let link: String
    package init(userID: UserID, displayName: String?, email: String?, link: String) {
        (self.userID, self.displayName, self.email, self.link) = (userID, displayName, email, link)
    }
}

/// The result of `user.sign-in-links`.
package struct SignInLinksResponse: Codable, Sendable {
    package let validDays: Int64
    package let links: [SignInLink]
    /// The number of queued emails. Only a request with `send` has this field and the next two.
    package var emailed: Int64?
    package var alreadyEmailed: Int64?
    /// The users who have no usable address or are locked.
    package var notEmailed: [String]?
    package init(validDays: Int64, links: [SignInLink]) {
        (self.validDays, self.links) = (validDays, links)
    }

    /// The header and the rows of a file for a mail merge.
    package var table: [[String]] {
        let rows = links.map { (item: SignInLink) -> [String] in
            [String(item.userID.localpart), item.displayName ?? "", item.email ?? "", item.link]
        }
        return [["username", "display_name", "email", "link"]] + rows
    }
}
