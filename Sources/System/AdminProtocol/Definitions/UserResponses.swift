// swift-format-ignore-file

package import MatrixModel

// The results of the user, media and report commands. Times are milliseconds since the Unix epoch.

/// An account in the result of `user.list` or `user.show`.
package struct UserSummary: Codable, Sendable {
    package let userID: UserID
    @Nullable package var displayName: String?
    package var email: String?
    /// The state of the account.
    package var status = UserStatus.active
    package var kind: UserKind?
    /// The time at which an external account expires.
    package var expiresAt: Int64?
    /// The region that leads the account, or nil without a placement policy.
    package var region: String?
    /// The names of the user's groups. `user.list` omits the built-in group.
    package var groups: [String] = []
    /// The last recorded use of the user's current devices, which can be one day out of date.
    @Nullable package var lastActiveAt: Int64?
    package let createdAt: Int64
    package let role: String
    package let deactivated: Bool
    package let locked: Bool
    /// True if a lock has yet to reach the account's region, and otherwise nil.
    package var lockPending: Bool?
    package let suspended: Bool
    package let mfaEnabled: Bool
    package let note: String?
    package init(
        userID: UserID, createdAt: Int64, role: String, deactivated: Bool, locked: Bool,
        suspended: Bool, mfaEnabled: Bool, note: String?
    ) {
        (self.userID, self.createdAt, self.role) = (userID, createdAt, role)
        (self.deactivated, self.locked, self.mfaEnabled) = (deactivated, locked, mfaEnabled)
        (self.suspended, self.note) = (suspended, note)
    }
}

/// The result of `user.list`.
package struct UserListResponse: Codable, Sendable {
    package let users: [UserSummary]
    /// The number of matching accounts on all pages.
    package let total: Int64
    /// The value of `after` for the next page, or nil if this page is the last.
    package let next: String?
    package init(users: [UserSummary], total: Int, next: String? = nil) {
        (self.users, self.total, self.next) = (users, Int64(total), next)
    }
}

/// A device in the result of `user.show`. The server records the use of a device only
/// occasionally, so the last request can be later than `lastUsedAt`.
package struct DeviceSummary: Codable, Sendable {
    package let id: String
    @Nullable package var name: String?
    package let createdAt: Int64
    package let lastUsedAt: Int64
    package init(id: String, name: String?, createdAt: Int64, lastUsedAt: Int64) {
        (self.id, self.createdAt, self.lastUsedAt) = (id, createdAt, lastUsedAt)
        self.name = name
    }
}

/// The result of `user.logout`.
package struct UserLogoutResponse: Codable, Sendable {
    package let userID: UserID
    package let devicesRemoved: Int64
    package init(userID: UserID, devicesRemoved: Int64) {
        (self.userID, self.devicesRemoved) = (userID, devicesRemoved)
    }
}

/// The result of `user.show`. `passkeys`, `recoveryCodes` and `roomsJoined` are counts.
package struct UserResponse: Codable, Sendable {
    @Flattened package var summary: UserSummary
    /// Whether the account has a TOTP authenticator app.
    package let authenticatorApp: Bool
    package let passkeys: Int64
    package let recoveryCodes: Int64
    package let appPasswords: [String]
    package let linkedIdentities: [String]
    package let roomsJoined: Int64
    /// Whether the user has a key backup that contains keys.
    package var keyBackup = false
    /// Whether a recovery has blocked the email address, or nil if the account has no address.
    package var emailBlocked: Bool?
    /// The joined rooms, or nil if the caller lacks the permission `rooms.moderate`.
    package var rooms: [JoinedRoom]?
    package let devices: [DeviceSummary]
    package init(
        summary: UserSummary, authenticatorApp: Bool, passkeys: Int64, recoveryCodes: Int64,
        appPasswords: [String], linkedIdentities: [String], devices: [DeviceSummary],
        roomsJoined: Int64
    ) {
        (self.authenticatorApp, self.passkeys) = (authenticatorApp, passkeys)
        (self.summary, self.recoveryCodes) = (summary, recoveryCodes)
        (self.appPasswords, self.linkedIdentities) = (appPasswords, linkedIdentities)
        (self.devices, self.roomsJoined) = (devices, roomsJoined)
    }

    /// Whether a logout of all devices can delete the only copy of the user's message keys.
    package var risksHistoryLoss: Bool { !keyBackup && !devices.isEmpty }
}

/// The result of `user.recover`: a recovery link or, on a server without a login page, the user ID
/// and a new password.
package struct AccountRecoveryResponse: Codable, Sendable {
    package let link: String?
    package let userID: UserID?
    package let password: String?
    package init(link: String? = nil, userID: UserID? = nil, password: String? = nil) {
        (self.link, self.userID, self.password) = (link, userID, password)
    }
}

/// The result of `user.recover-password` and `user.recover-mfa`.
package struct ResetLinkResponse: Codable, Sendable {
    package let link: String
    package init(link: String) { self.link = link }
}

/// The result of `user.lock` and `user.unlock`.
package struct UserLockResponse: Codable, Sendable {
    package let userID: UserID
    package let locked: Bool
    /// Whether LDAP or an OIDC provider keeps the account locked.
    package let lockedByProvider: Bool
    /// True if a lock has yet to reach the account's region, and otherwise nil.
    package var lockPending: Bool?
    /// True if the command has affected only one node, which has no quorum, and otherwise nil.
    package var thisNodeOnly: Bool?
    /// True if a node of a multi-region cluster may not receive the lock, and otherwise nil.
    package var nodesUnreachable: Bool?
    package init(userID: UserID, locked: Bool, lockedByProvider: Bool) {
        (self.userID, self.locked, self.lockedByProvider) = (userID, locked, lockedByProvider)
    }
}

/// The result of `user.suspend` and `user.unsuspend`.
package struct UserSuspensionResponse: Codable, Sendable {
    package let userID: UserID
    package let suspended: Bool
    package init(userID: UserID, suspended: Bool) {
        (self.userID, self.suspended) = (userID, suspended)
    }
}

/// An unused invitation link. `createdBy` is nil for the local admin socket.
package struct InvitationSummary: Codable, Sendable {
    package let userID: UserID
    package let role: String
    package var kind: UserKind?
    /// The time at which the external account will expire.
    package var accountExpiresAt: Int64?
    @Nullable package var createdBy: String?
    package let expiresAt: Int64
    package init(userID: UserID, role: String, createdBy: String?, expiresAt: Int64) {
        (self.userID, self.role, self.expiresAt) = (userID, role, expiresAt)
        self.createdBy = createdBy
    }
}

/// The result of `invitation.list`.
package struct InvitationListResponse: Codable, Sendable {
    package let invitations: [InvitationSummary]
    package init(invitations: [InvitationSummary]) { self.invitations = invitations }
}

/// The result of `user.link` and `user.unlink`. Each identity has the form `PROVIDER SUBJECT`.
package struct UserLinkResponse: Codable, Sendable {
    package let userID: UserID
    package let linkedIdentities: [String]
    package init(userID: UserID, linkedIdentities: [String]) {
        (self.userID, self.linkedIdentities) = (userID, linkedIdentities)
    }
}

/// The result of `user.deactivate`. Only an erasure sets `erasure` and `pendingNodes`, which have
/// the same meaning as in `ApproveResponse`.
package struct DeactivationResponse: Codable, Sendable {
    package let userID: UserID
    package let erasure: String?
    package let pendingNodes: [Int64]?
    /// The rooms that have lost their last administrator, if any. See `room.appoint`.
    package var roomsNeedingSuccessor: [NamedRoom]?
    package init(userID: UserID, erasure: String? = nil, pendingNodes: [Int64]? = nil) {
        (self.userID, self.erasure, self.pendingNodes) = (userID, erasure, pendingNodes)
    }
}

/// An uploaded file in the result of `media.list`.
package struct MediaFileSummary: Codable, Sendable {
    package let uri: String
    package let uploadedAt: Int64
    package let sizeBytes: Int64
    package let quarantined: Bool
    package init(uri: String, uploadedAt: Int64, sizeBytes: Int64, quarantined: Bool) {
        (self.uri, self.uploadedAt, self.sizeBytes) = (uri, uploadedAt, sizeBytes)
        self.quarantined = quarantined
    }
}

/// The result of `media.list`.
package struct MediaListResponse: Codable, Sendable {
    package let files: [MediaFileSummary]
    package init(files: [MediaFileSummary]) { self.files = files }
}

/// The result of `media.quarantine`.
package struct MediaQuarantineResponse: Codable, Sendable {
    package let uri: String
    package let quarantined: Bool
    package init(uri: String, quarantined: Bool) {
        (self.uri, self.quarantined) = (uri, quarantined)
    }
}

/// The result of `media.purge`, which repeats either the user name or the URI of the request.
package struct MediaPurgeResponse: Codable, Sendable {
    package let name: String?
    package let uri: String?
    package let filesRemoved: Int64
    package init(name: String? = nil, uri: String? = nil, filesRemoved: Int64) {
        (self.name, self.uri, self.filesRemoved) = (name, uri, filesRemoved)
    }
}

/// An open abuse report, which concerns either the user `userID` or the room `roomID`.
package struct AbuseReportSummary: Codable, Sendable {
    package let id: String
    package let reportedAt: Int64
    package let reportedBy: String
    @Nullable package var userID: String?
    @Nullable package var roomID: String?
    /// The room's name or main alias.
    @Nullable package var roomName: String?
    @Nullable package var eventID: String?
    @Nullable package var sender: String?
    @Nullable package var reason: String?
    package init(id: String, reportedAt: Int64, reportedBy: String) {
        (self.id, self.reportedAt, self.reportedBy) = (id, reportedAt, reportedBy)
    }
}

/// The result of `report.list`.
package struct ReportListResponse: Codable, Sendable {
    package let reports: [AbuseReportSummary]
    package init(reports: [AbuseReportSummary]) { self.reports = reports }
}

/// The result of `report.close`, which has no `state`, `approval.cancel` and `invitation.revoke`.
package struct IDResponse: Codable, Sendable {
    package let id: String
    package let state: String?
    package init(id: String, state: String? = nil) { (self.id, self.state) = (id, state) }
}
