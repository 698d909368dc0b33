package import MatrixModel
package import Primitives

/// What became of a command.
package enum Decision: Sendable {
    /// The client's fault: nothing happened.
    case rejected(MatrixError)
    /// Decided before: the same answer, once everything up to `after` is applied.
    case repeated(CommandAnswer, after: LogIndex)
    /// To be recorded as one entry; answered when that is applied.
    case append([Fact], CommandAnswer)
    /// Depends on a row that an entry under way changes: decide again once that is applied.
    case wait(until: LogIndex)
    /// No key to give out or to seal with is on this node yet: decide again when keys arrive.
    case parked
}

/// Everything a decision needs from outside.
package struct DecisionContext: Sendable {
    package var now: WallTime
    /// The same on the scale of records' clocks, which never go back: what a fold will compare.
    package var recordTime: WallTime
    /// Index the entry will get if one is appended.
    package var nextIndex: LogIndex
    /// Rows up to here can be read.
    package var visible: LogIndex
    package init(
        now: WallTime,
        recordTime: WallTime,
        nextIndex: LogIndex,
        visible: LogIndex
    ) {
        self.now = now
        self.recordTime = recordTime
        self.nextIndex = nextIndex
        self.visible = visible
    }

    /// Nothing is under way: the rows say all.
    var isQuiet: Bool { visible.next == nextIndex }
}
