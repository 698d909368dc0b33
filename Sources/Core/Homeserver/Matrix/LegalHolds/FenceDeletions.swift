import MatrixModel
package import Primitives

/// A command that makes a partition reject deletions that were prepared before a new legal hold.
///
/// Keys and files are not stored in the partition of the held room, so their leaders cannot read
/// the hold. A deletion therefore notes its partition's applied index, then reads the holds, and
/// submits the index as `checkedAt`. A new hold is followed by this command. A deletion that missed
/// the hold noted an index before the fence, so it either precedes the fence or is rejected.
package struct FenceDeletions: CommandPayload {
    package init() {}

    package static var kind: UInt8 { 239 }
    package func encode(into writer: inout ByteWriter) {}
    package init(from reader: inout ByteReader) throws(DecodeError) {}

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        decider.deletionFence = context.nextIndex
        return .append([], .done)
    }
}

extension Decider {
    /// Returns the decision for a deletion that must read the legal holds again, or nil if the
    /// deletion may proceed.
    mutating func fenceDecision(checkedAt: LogIndex?, _ context: DecisionContext) -> Decision? {
        guard let checkedAt else { return nil }
        // A new leader must assume that any earlier entry is a fence.
        let fence = deletionFence ?? context.nextIndex.previous
        deletionFence = fence
        guard checkedAt < fence else { return nil }
        // The next attempt can succeed only after the fence is applied.
        return context.visible < fence ? .wait(until: fence) : .rejected(.changedMeanwhile)
    }
}
