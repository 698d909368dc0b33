package import AuditLog
package import MatrixModel
package import Primitives

/// The interface of one kind of command: its parameters, its encoding and its decision logic.
///
/// `decide` runs on the partition's leader. `Command.Action` lists all kinds.
package protocol CommandPayload: Versioned {
    /// The number that identifies this kind between nodes. It must never change
    /// (`Specs/Formats/Commands.md`).
    static var kind: UInt8 { get }

    /// The feature level of the release that added this kind. The default is `lowest`.
    ///
    /// A new kind must declare its level, because the nodes of the previous release would otherwise
    /// receive it during a rolling upgrade.
    static var introduced: FeatureLevel { get }

    /// The lowest feature level at which this value may be decided or forwarded. It is `introduced`,
    /// unless the value contains something newer.
    var requiredLevel: FeatureLevel { get }

    /// Whether the result is stored so that a retry receives the same result.
    ///
    /// Internal commands between partitions do not need this, because they have an outbox sequence
    /// number or are safe to repeat.
    static var storesResult: Bool { get }

    /// Whether this value needs a stored result. It is `storesResult`, unless the value is safe to
    /// repeat.
    var needsStoredResult: Bool { get }

    /// Whether the command is accepted even when disk space is critical, as a last resort for
    /// freeing space.
    static var isUrgent: Bool { get }

    /// Whether a busy leader may hold the command for a fraction of a second, so that it shares a
    /// commit with other writes. Later commands can overtake it.
    var mayWait: Bool { get }

    /// The scopes that the command reads from rows without an in-memory overlay of pending changes.
    /// Commands that share a scope are serialised.
    ///
    /// There is no default, because a forgotten scope would allow two decisions to race.
    var scopes: [ByteString] { get }

    /// The scopes whose rows the command writes without reading them. The command does not wait for
    /// these scopes, but later commands that read them wait for it.
    var scopesChanged: [ByteString] { get }

    /// Whether the command is accepted when disk space is low but not critical, because it frees
    /// space or revokes access.
    var isAllowedOnLowDisk: Bool { get }

    /// The size in bytes of the largest event content in the command. The gateway rejects content
    /// that is too large for an event.
    var largestContent: Int { get }

    /// The approximate number of bytes that the command adds to the log.
    var bytesRecorded: Int { get }

    /// The account that issued the command, or nil if the command does not identify one. A node
    /// logs this account if the command stalls it.
    var account: ByteString? { get }

    /// Returns the details for the command's audit entry, such as the values before and after. They
    /// must not contain personal data.
    func auditDetails(in decider: Decider) throws -> [AuditDetail]

    /// Decides the command against the leader's state. The decider assumes that the returned facts
    /// will be appended.
    func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision
}

extension CommandPayload {
    package static var storesResult: Bool { true }
    package var needsStoredResult: Bool { Self.storesResult }
    package static var isUrgent: Bool { false }
    package var mayWait: Bool { false }
    package static var introduced: FeatureLevel { .lowest }
    package var requiredLevel: FeatureLevel { Self.introduced }
    package var scopesChanged: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { false }
    package var largestContent: Int { 0 }
    package var bytesRecorded: Int { largestContent + Command.entryOverheadBytes }
    package var account: ByteString? { nil }
    package func auditDetails(in decider: Decider) throws -> [AuditDetail] { [] }
}

/// A command that a user issues for their own account.
package protocol UserCommand: CommandPayload {
    var userID: UserID { get }
}

extension UserCommand {
    package var account: ByteString? { ByteString(userID) }
}
