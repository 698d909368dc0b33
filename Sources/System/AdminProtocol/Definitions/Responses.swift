package import MatrixModel

// The results of admin commands. The CLI prints the fields in the order of their declaration.

/// The result of creating an account or resetting its password. `password` is present only if the
/// server generated it.
package struct AccountResponse: Codable, Sendable {
    package let userID: UserID
    package let password: String?
    package let phoneLink: String?
    package init(userID: UserID, password: String? = nil, phoneLink: String? = nil) {
        (self.userID, self.password, self.phoneLink) = (userID, password, phoneLink)
    }
}

/// The result of `user.invite`.
package struct InvitationResponse: Codable, Sendable {
    package let link: String
    package let validDays: Int64
    /// Whether an email was queued. It is absent if the request has no address.
    package var emailed: Bool?
    package init(link: String, validDays: Int64) {
        (self.link, self.validDays) = (link, validDays)
    }
}

/// The result of comparing the LDAP-linked accounts with the LDAP server.
package struct LDAPResponse: Codable, Sendable {
    package let users: Int64
    package let missing: [String]
    package let reappeared: [String]
    package let state: String
    /// The users and groups that are new, or whose names are invalid or taken.
    package var notImported: [String]?
    package init(users: Int64, missing: [String], reappeared: [String], state: String) {
        (self.users, self.missing, self.reappeared) = (users, missing, reappeared)
        self.state = state
    }
}

/// The result of `backup.signer`. `signer` is the public key that verifies backups, in hexadecimal.
package struct SignerResponse: Codable, Sendable {
    package let serverName: String
    package let signer: String
    /// The public keys of the compromised server key generations, if there are any.
    package let stolenSigners: [String]?
    package init(serverName: String, signer: String, stolenSigners: [String]?) {
        self.stolenSigners = stolenSigners
        (self.serverName, self.signer) = (serverName, signer)
    }
}

/// The signed text of a restore drill report.
package struct DrillReportResponse: Codable, Sendable {
    package let report: String
    package init(report: String) { self.report = report }
}

/// The result of `messages.sample`.
package struct SampleResponse: Codable, Sendable {
    package let messagesDecrypted: Int64
    package init(messagesDecrypted: Int64) { self.messagesDecrypted = messagesDecrypted }
}

/// The result of `cluster.add`. `expiresAt` is in milliseconds since the Unix epoch.
package struct JoinTokenResponse: Codable, Sendable {
    package let name: String
    package let token: String
    package let expiresAt: Int64
    package init(name: String, token: String, expiresAt: Int64) {
        (self.name, self.token, self.expiresAt) = (name, token, expiresAt)
    }
}
