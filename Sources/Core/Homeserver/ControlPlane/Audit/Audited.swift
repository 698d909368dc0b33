import MatrixModel
package import Primitives

/// A command with its line: the two are one entry of the log, or neither is. Where the command changes nothing, there
/// is no line.
package struct Audited: CommandPayload {
    package var draft: LineDraft
    package var action: Command.Action

    package init(_ action: Command.Action, _ draft: LineDraft) {
        self.action = action
        self.draft = draft
    }

    package static var kind: UInt8 { 120 }

    package func encode(into writer: inout ByteWriter) {
        draft.encode(into: &writer)
        Command.write(action.payload, into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        draft = try LineDraft(from: &reader)
        var ahead = reader
        guard try ahead.u8() != Self.kind else { throw .invalid("nested audited command") }
        action = try Command.Action(from: &reader)
    }

    package var scopes: [ByteString] { action.payload.scopes }
    package var largestContent: Int { action.largestContent }

    /// `Decider` takes the command out, which is remembered, urgent and relieving as it is without a line.
    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .rejected(.invalidParam("An audited command cannot be nested in another command"))
    }
}

/// Lines of what is no command. For the audit partition.
package struct NoteActs: CommandPayload {
    package var drafts: [LineDraft]
    package init(_ drafts: [LineDraft]) { self.drafts = drafts }

    package static var kind: UInt8 { 121 }
    /// The disk's reserve is for these: whoever makes room has to say so first.
    package static var isUrgent: Bool { true }
    package var scopes: [ByteString] { [] }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(drafts.count)
        for draft in drafts { draft.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        drafts = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try LineDraft(from: &reader)
        }
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        // Whoever was in the wrong uses up none of it, nor does who only logs in.
        let canWait = drafts.allSatisfy { $0.act.outcome == .refused || $0.act.action == "login" }
        if decider.space == .critical, canWait { return .rejected(.storageFull) }
        guard drafts.allSatisfy({ decider.canSeal($0) }) else { return .parked }
        let lines = drafts.map { AuditLineAdded(decider.line($0, at: context.now)) }
        return .append(lines.map { .auditLineAdded($0) }, .done)
    }
}
