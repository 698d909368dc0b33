package import AuditLog
package import Primitives

/// What each kind of command provides: what it asks for, how that is written, and what comes of it.
/// `decide` runs on the partition's leader; `Command.Action` lists all kinds.
package protocol CommandPayload: Versioned {
    /// Its number between nodes, for ever (`Specs/Reference/Formats/Commands.md`).
    static var kind: UInt8 { get }

    /// Whether the answer is kept, so that a retry gets the same. Work of the partitions among
    /// themselves does without: it is numbered by the outbox, or harmless to repeat.
    static var isRemembered: Bool { get }

    /// Passes however little space there is: the last that somebody can do to get some.
    static var isUrgent: Bool { get }

    /// What it reads of rows that have no overlay: commands that share a scope go one after
    /// another. Without a default, since a forgotten scope lets two decisions cross.
    var scopes: [ByteString] { get }

    /// Scopes whose rows it changes without having read them: it waits for nobody, and whoever reads them waits
    /// for it.
    var scopesChanged: [ByteString] { get }

    /// Gives space or access back, so it passes when the disk is low, not critical.
    var relieves: Bool { get }

    /// Bytes of the largest event content in it. What is too large for an event goes no further
    /// than the gateway.
    var largestContent: Int { get }

    /// Roughly what it adds to the log, in bytes.
    var bytesRecorded: Int { get }

    /// What its line in the record says of it, such as what was before and after. Nothing personal.
    func auditDetails(in decider: Decider) throws -> [AuditDetail]

    /// Decides against the leader's state. Facts it returns are taken as appended.
    func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision
}

extension CommandPayload {
    package static var isRemembered: Bool { true }
    package static var isUrgent: Bool { false }
    package var scopesChanged: [ByteString] { [] }
    package var relieves: Bool { false }
    package var largestContent: Int { 0 }
    package var bytesRecorded: Int { largestContent + Command.bytesAround }
    package func auditDetails(in decider: Decider) throws -> [AuditDetail] { [] }
}
