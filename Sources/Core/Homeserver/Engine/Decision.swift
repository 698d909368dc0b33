package import MatrixModel
package import Primitives

/// The outcome of deciding a command.
package enum Decision: Sendable {
    /// The command is invalid, and nothing changed.
    case rejected(MatrixError)
    /// The command was decided earlier. The same result is returned once all entries up to `after`
    /// are applied.
    case repeated(CommandResult, after: LogIndex)
    /// The facts must be appended as one entry. The result is returned once that entry is applied.
    case append([Fact], CommandResult)
    /// The command depends on a row that an in-flight entry changes. Decide it again once that
    /// entry is applied.
    case wait(until: LogIndex)
    /// A key that the command must allocate or encrypt with is not on this node yet. Decide it
    /// again when keys arrive.
    case parked
}

/// The external inputs of a decision: the current time and the log position.
package struct DecisionContext: Sendable {
    package var now: WallTime
    /// The current time on the clock of log entries, which never goes backwards. This is the time
    /// that the projector compares against.
    package var logTime: WallTime
    /// The index that the entry receives if one is appended.
    package var nextIndex: LogIndex
    /// The index of the last entry whose rows are readable.
    package var visible: LogIndex
    /// The timestamp that a bridge chose for the new events.
    var backdatedTo: WallTime?
    /// The number of events that earlier messages of a `MessageBundle` have added to the entry.
    var eventCount = 0
    package init(
        now: WallTime,
        logTime: WallTime,
        nextIndex: LogIndex,
        visible: LogIndex
    ) {
        self.now = now
        self.logTime = logTime
        self.nextIndex = nextIndex
        self.visible = visible
    }

    /// Whether no entries are in flight, so that the state store is complete.
    var isFullyApplied: Bool { visible.next == nextIndex }
}
