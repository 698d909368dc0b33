package import Primitives

/// A change that was made after the restore point.
///
/// A restore finds these changes in the log entries of the backup, and holds all keys, memberships
/// and later redactions in memory. If entries are missing, it prints a warning, and takes their
/// restrictions from a later Raft snapshot. Except for room events, their changes are not reported
/// and cannot be discarded. Their quarantines are undone, their deactivations also remove the users
/// from their rooms, and a role that they removed and assigned again is kept.
///
/// After backups have resumed, a further restore also finds the changes that the first one kept.
/// Except for room events, those have no actor, and a deactivation appears as `lock` and
/// `sign-out`. A further restore to a later time finds the discarded changes again.
package struct LaterChange: Hashable, Sendable {
    /// The kinds of changes, in the order of the report. The raw values are the names that
    /// administrators read and type. A command with several effects counts as the first of them.
    package enum Kind: String, CaseIterable, Sendable {
        case account, room, message, upload, membership, leave
        case roomState = "room-state"
        case erasure, purge, deactivation, reactivation, lock, credentials
        case signOut = "sign-out"
        case email, pusher
        case delayedEvent = "delayed-event"
        case role, group
        case ipRules = "ip-rules"
        case policy
        case integration, hold, ban, unban, removal, redaction, quarantine, release

        /// What a restore does by default with a change to something that it restores.
        package var outcome: LaterChangeSummary.Outcome {
            switch self {
            case .account, .room, .message, .upload, .membership: .undone
            case .deactivation: .locked
            case .roomState, .email, .role, .group, .ipRules, .policy, .integration, .hold:
                .narrowed
            case .erasure, .purge, .reactivation, .lock, .credentials, .signOut, .pusher,
                .delayedEvent, .leave, .ban, .unban, .removal, .redaction, .quarantine, .release:
                .kept
            }
        }

        /// Whether an administrator can discard such changes. Erasures and purges follow the keys.
        package var isDiscardable: Bool { outcome != .undone && self != .erasure && self != .purge }
    }

    package var kind: Kind
    /// The user ID of the person who made the change, or another name from the audit log. It is nil
    /// if the backup does not record the actor.
    package var actor: ByteString?
    /// The affected user, room or file, if the change has one.
    package var subject: ByteString?
    package var time: WallTime

    package init(_ kind: Kind, by actor: ByteString?, of subject: ByteString?, at time: WallTime) {
        self.kind = kind
        self.actor = actor
        self.subject = subject
        self.time = time
    }

    /// A choice of changes, written as `KIND` or `KIND:ACTOR`.
    package struct Selector: Hashable, Sendable, LosslessStringConvertible {
        package var kind: Kind
        /// The actor, or nil for all actors.
        package var actor: ByteString?

        package init?(_ text: String) {
            let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            guard let kind = Kind(rawValue: String(parts[0])), parts.last != "" else { return nil }
            self.kind = kind
            actor = parts.count == 2 ? ByteString(String(parts[1])) : nil
        }

        package var description: String { kind.rawValue + (actor.map { ":" + $0.raw } ?? "") }

        /// Returns whether the selector chooses the change.
        package func matches(_ change: LaterChange) -> Bool {
            kind == change.kind && (actor == nil || actor == change.actor)
        }
    }
}
