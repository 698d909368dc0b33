import Synchronization

/// The work that one sync pass may do on an event loop: about a millisecond in the worst case.
///
/// One unit is the time to match or to parse one byte, as in `PushRuleSet.work`. A pass that needs
/// more is abandoned, and is repeated in its user's fair queue.
final class EventLoopBudget: Sendable {
    /// The work of finding out whether a room has changed.
    static let workPerRoom = 32
    /// The work for a changed room, apart from its events.
    static let workPerChangedRoom = 2 << 10
    /// The work of matching a room against the lists of a sliding sync.
    static let workPerListedRoom = 3 << 10

    private let workLeft = Atomic(256 << 10)

    /// Subtracts `work`. Call this before the work is done.
    func spend(_ work: Int) throws(WouldBlock) {
        if workLeft.subtract(work, ordering: .relaxed).newValue < 0 { throw WouldBlock() }
    }

    /// Throws if the rest of the budget does not cover sending a response of this size.
    func checkResponse(bytes: Int) throws(WouldBlock) {
        if bytes > workLeft.load(ordering: .relaxed) { throw WouldBlock() }
    }
}
