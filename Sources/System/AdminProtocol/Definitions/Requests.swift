// swift-format-ignore-file

package import MatrixModel

// The arguments of the admin commands. `JSONValue.decode` describes their wire form.

/// The request of a command that takes no arguments.
package struct NoArguments: Codable, Sendable {
    package init() {}
}

/// The name of a user or a node.
package struct NameRequest: Codable, Sendable {
    package let name: String
    package init(name: String) { self.name = name }
}

/// The ID of an abuse report or an approval request.
package struct IDRequest: Codable, Sendable {
    package let id: String
    package init(id: String) { self.id = id }
}

/// The arguments of `keys.shred-room` and of the legal hold commands.
package struct RoomRequest: Codable, Sendable {
    package let roomID: String
    package init(roomID: String) { self.roomID = roomID }
}

/// The arguments of `user.logout`. Without `device`, the command ends all sessions.
package struct UserLogoutRequest: Codable, Sendable {
    package let name: String
    package let device: String?
    package init(name: String, device: String? = nil) { (self.name, self.device) = (name, device) }
}

/// The arguments of `user.create`. `password` is required unless `generatePassword` is true.
package struct UserCreateRequest: Codable, Sendable {
    package let name: String
    /// The same as the role `owner`.
    package let admin: Bool
    package let role: String?
    package var kind: UserKind?
    /// The date or time at which an external account expires. It implies the kind `external`.
    package var expires: String?
    /// The region of the account. The default is the region of the node that creates the account.
    package var region: String?
    package let displayName: String?
    package let password: String?
    package let generatePassword: Bool
    package init(
        name: String, admin: Bool = false, role: String? = nil, displayName: String? = nil,
        password: String? = nil, generatePassword: Bool = false
    ) {
        (self.name, self.admin, self.role, self.displayName) = (name, admin, role, displayName)
        (self.password, self.generatePassword) = (password, generatePassword)
    }
}

/// The arguments of `user.reset-password`. `password` is required unless `generatePassword` is
/// true.
package struct PasswordResetRequest: Codable, Sendable {
    package let name: String
    package let password: String?
    package let generatePassword: Bool
    package init(name: String, password: String? = nil, generatePassword: Bool = false) {
        (self.name, self.password, self.generatePassword) = (name, password, generatePassword)
    }
}

/// The arguments of `user.invite`.
package struct UserInviteRequest: Codable, Sendable {
    package let name: String
    /// The same as the role `owner`.
    package let admin: Bool
    package let role: String?
    package var kind: UserKind?
    /// The date or time at which an external account expires. It implies the kind `external`.
    package var expires: String?
    /// The region of the account. The default is the region of the node that creates the account.
    package var region: String?
    /// The address of the new account. It receives the link if the server can send email.
    package var email: String?
    /// The language tag of the email.
    package var language: String?
    /// The names of the local groups that the new account joins.
    package var groups: [String]?
    package init(name: String, admin: Bool = false, role: String? = nil) {
        (self.name, self.admin, self.role) = (name, admin, role)
    }
}

/// The arguments of `user.link` and `user.unlink`: an account and an external identity.
package struct UserLinkRequest: Codable, Sendable {
    package let name: String
    package let provider: String
    package let subject: String
    package init(name: String, provider: String, subject: String) {
        (self.name, self.provider, self.subject) = (name, provider, subject)
    }
}

/// The arguments of `user.deactivate`.
package struct UserDeactivateRequest: Codable, Sendable {
    package let name: String
    package let erase: Bool
    package init(name: String, erase: Bool = false) {
        (self.name, self.erase) = (name, erase)
    }
}

/// The arguments of `role.assign`. `role` is the name of a role, or `groups`.
package struct RoleAssignRequest: Codable, Sendable {
    package let name: String
    package let role: String
    package init(name: String, role: String) {
        (self.name, self.role) = (name, role)
    }
}

/// The arguments of `access.explain`. `permission` names a permission or a command, and `from` is a
/// client IP address.
package struct AccessExplainRequest: Codable, Sendable {
    package let user: String
    package let permission: String
    package let target: String?
    package let role: String?
    package let from: String?
    package init(
        user: String, permission: String, target: String? = nil, role: String? = nil,
        from: String? = nil
    ) {
        (self.user, self.permission, self.target) = (user, permission, target)
        (self.role, self.from) = (role, from)
    }
}

/// The arguments of `access.change`. `role` and `listener` select the scope of the IP rules.
package struct AccessChangeRequest: Codable, Sendable {
    package let edit: String
    package let networks: [String]
    package let role: String?
    package let listener: String?
    package init(edit: String, networks: [String], role: String? = nil, listener: String? = nil) {
        (self.edit, self.networks, self.role) = (edit, networks, role)
        self.listener = listener
    }
}

/// The arguments of `approval.approve`. `target` must match the target of the request.
package struct ApproveRequest: Codable, Sendable {
    package let id: String
    package let target: String
    package init(id: String, target: String) {
        (self.id, self.target) = (id, target)
    }
}

/// The filters and the page size of `audit.list`.
package struct AuditListRequest: Codable, Sendable {
    package let user: String?
    package let action: String?
    package let since: String?
    package let until: String?
    package let before: Int64?
    package let count: Int64?
    package init(
        user: String? = nil, action: String? = nil, since: String? = nil, until: String? = nil,
        before: Int64? = nil, count: Int64? = nil
    ) {
        (self.user, self.action, self.since) = (user, action, since)
        (self.until, self.before, self.count) = (until, before, count)
    }
}

/// The arguments of `audit.show`: the number of an audit entry.
package struct AuditShowRequest: Codable, Sendable {
    package let entry: Int64
    package init(entry: Int64) { self.entry = entry }
}

/// A request for a page of the audit log. With `sign`, the server first signs a new checkpoint.
package struct AuditPageRequest: Codable, Sendable {
    package let from: Int64?
    package let sign: Bool
    package let identities: Bool
    /// The size of the checkpoint that is being exported, if the log may have grown since.
    package let size: Int64?
    package init(
        from: Int64? = nil, sign: Bool = false, identities: Bool = false, size: Int64? = nil
    ) {
        (self.from, self.sign, self.identities, self.size) = (from, sign, identities, size)
    }
}

/// The arguments of `media.quarantine`. `release` ends the quarantine.
package struct MediaQuarantineRequest: Codable, Sendable {
    package let uri: String
    package let release: Bool
    package init(uri: String, release: Bool = false) {
        (self.uri, self.release) = (uri, release)
    }
}

/// The arguments of `media.purge`, which deletes all files of the user `name`, or else the file
/// `uri`.
package struct MediaPurgeRequest: Codable, Sendable {
    package let name: String?
    package let uri: String?
    package init(name: String? = nil, uri: String? = nil) {
        (self.name, self.uri) = (name, uri)
    }
}

/// The arguments of `log.verify`. `partition` is a number or a name. Without it, the server
/// verifies all partitions.
package struct LogVerifyRequest: Codable, Sendable {
    package let partition: JSONValue?
    package init(partition: JSONValue? = nil) { self.partition = partition }
}

/// The arguments of `log.inspect`. `partition` is a number or a name.
package struct LogInspectRequest: Codable, Sendable {
    package let partition: JSONValue
    package let from: Int64?
    package let count: Int64?
    package init(partition: JSONValue, from: Int64? = nil, count: Int64? = nil) {
        (self.partition, self.from, self.count) = (partition, from, count)
    }
}

/// The arguments of `log.accept-loss`: the loss IDs that `log.verify` reported.
package struct AcceptLossRequest: Codable, Sendable {
    package let lossIDs: [String]
    /// Whether the administrator vouches that the lost entries contained no revocation.
    package let keepSessions: Bool?
    package init(lossIDs: [String], keepSessions: Bool? = nil) {
        (self.lossIDs, self.keepSessions) = (lossIDs, keepSessions)
    }
}

/// The arguments of `backup.start`. `access` is a secret rclone configuration, and `recipient` is a
/// public key in hexadecimal.
package struct BackupStartRequest: Codable, Sendable {
    package var target: String
    package var access: String?
    package var recipient: String?
    package init(target: String, access: String? = nil, recipient: String? = nil) {
        (self.target, self.access, self.recipient) = (target, access, recipient)
    }
}

/// The arguments of `backup.stop`.
package struct BackupStopRequest: Codable, Sendable {
    package let target: String
    package init(target: String) { self.target = target }
}

/// The backup target of a drill or a drill report. The default is the first target.
package struct DrillRequest: Codable, Sendable {
    package let target: String?
    package init(target: String? = nil) { self.target = target }
}

/// The result of a restore drill that the CLI ran. Times are in milliseconds since the Unix epoch.
package struct DrillResultRequest: Codable, Sendable {
    package var target: String?
    package var beganAt: Int64?
    package var source: String?
    package var durationMs: Int64?
    package var timestamp: Int64?
    package var entries: Int64?
    package var messagesDecrypted: Int64?
    package var error: String?
    package init(target: String? = nil, beganAt: Int64? = nil) {
        (self.target, self.beganAt) = (target, beganAt)
    }
}

/// The arguments of `snapshot.export`. `recipient` is a public key in hexadecimal, and `to` is an
/// optional point in time (UTC). The node writes to `AdminRequest.passedFile`, and uses `file` only
/// as a name in its response and errors.
package struct SnapshotRequest: Codable, Sendable {
    package let file: String
    package let recipient: String
    package let to: String?
    package init(file: String, recipient: String, to: String? = nil) {
        (self.file, self.recipient, self.to) = (file, recipient, to)
    }
}

/// The arguments of `cluster.can-stop`. The default is the node that receives the request.
package struct CanStopRequest: Codable, Sendable {
    package let name: String?
    /// Whether the other nodes must also be up and caught up, with no partition out of service.
    package let requireHealthy: Bool?
    package init(name: String? = nil, requireHealthy: Bool? = nil) {
        (self.name, self.requireHealthy) = (name, requireHealthy)
    }
}

/// The arguments of `cluster.stop-lease`. The default is the node that receives the request.
package struct StopLeaseRequest: Codable, Sendable {
    package let name: String?
    /// Whether the lease continues after the node has restarted.
    package let keep: Bool?
    package init(name: String?, keep: Bool?) { (self.name, self.keep) = (name, keep) }
}

/// The arguments of `cluster.release-lease`. The default is the node that receives the request.
package struct ReleaseLeaseRequest: Codable, Sendable {
    package let name: String?
    package init(name: String?) { self.name = name }
}

/// The arguments of `cluster.address`. Each address has the form `[name=]host[:port]`.
package struct NodeAddressRequest: Codable, Sendable {
    package let addresses: [String]
    package init(addresses: [String]) { self.addresses = addresses }
}

/// The arguments of `cluster.add`: the name of the new node and the cluster address of the existing
/// node.
package struct NodeAddRequest: Codable, Sendable {
    package let name: String
    package let address: String?
    package init(name: String, address: String? = nil) {
        (self.name, self.address) = (name, address)
    }
}

/// The arguments of `cluster.remove`. `force` accepts the loss of media files that only this node
/// has.
package struct NodeRemoveRequest: Codable, Sendable {
    package let name: String
    package let force: Bool
    /// Whether an attacker may have the node's keys. The command then replaces the server keys.
    package let compromised: Bool
    /// Whether the remaining node may become the only voter.
    package let singleNode: Bool
    package init(
        name: String, force: Bool = false, compromised: Bool = false, singleNode: Bool = false
    ) {
        (self.name, self.force, self.compromised) = (name, force, compromised)
        self.singleNode = singleNode
    }
}

/// The arguments of `keys.rotate-cluster`.
package struct ServerKeyRotationRequest: Codable, Sendable {
    /// Whether an attacker may have the current server keys.
    package let compromised: Bool
    package init(compromised: Bool) { self.compromised = compromised }
}

/// The arguments of `cluster.placement.set`. Without arguments, the command clears the policy.
package struct PlacementRequest: Codable, Sendable {
    package let homeRegion: String?
    /// The survival goal: `zone`, `region` or `mixed`.
    package let survive: String?
    package init(homeRegion: String? = nil, survive: String? = nil) {
        (self.homeRegion, self.survive) = (homeRegion, survive)
    }
}

/// The arguments of `cluster.recover`. Without `confirm`, the command changes nothing.
package struct RecoverRequest: Codable, Sendable {
    package let confirm: Bool
    /// Whether to ignore evidence that the unreachable nodes are still running.
    package let force: Bool
    /// Whether to replace the server keys before the recovered node serves clients.
    package let compromised: Bool
    /// Whether to keep the sessions and admit clients at once, although revocations may be lost.
    package let keepSessions: Bool
    package init(confirm: Bool, force: Bool, compromised: Bool, keepSessions: Bool) {
        (self.confirm, self.force, self.compromised) = (confirm, force, compromised)
        self.keepSessions = keepSessions
    }
}
