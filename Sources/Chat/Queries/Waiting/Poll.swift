import ChangeFeeds
import MatrixModel
import Platform
import Primitives
import Synchronization

/// A handle for a running long poll, used to cancel it when the client disconnects.
package struct SyncTicket: Sendable {
    let poll: Poll
}

/// One long poll: its request, state and completion.
final class Poll: Sendable {
    typealias SyncCompletion = @Sendable (Result<[UInt8], MatrixError>) -> Void

    private struct Open: Sendable {
        var state = PollState<FeedWaiter>()
        /// The completion is taken once and then cleared, because the client's connection also
        /// references the poll.
        var respond: SyncCompletion?
        var stopTimer: (@Sendable () -> Void)?
        var wakeCause: FeedWakeCause?
        var previousPause: ResponsePause?
        var caughtUp: CaughtUpPosition?
    }

    let request: SyncRequest
    let trace: RequestTrace?
    private let open: Mutex<Open>

    init(_ request: SyncRequest, _ trace: RequestTrace?, _ respond: @escaping SyncCompletion) {
        self.request = request
        self.trace = trace
        open = Mutex(Open(respond: respond))
    }

    var isDone: Bool { open.withLock { $0.state.isDone } }
    var userID: UserID { request.requester.userID }
    var deviceID: DeviceID { request.requester.deviceID }

    /// The cause of the last wake-up, or nil if there was none.
    var wakeCause: FeedWakeCause? {
        get { open.withLock { $0.wakeCause } }
        set { open.withLock { $0.wakeCause = newValue } }
    }

    /// The pause after the device's previous response.
    var previousPause: ResponsePause? {
        get { open.withLock { $0.previousPause } }
        set { open.withLock { $0.previousPause = newValue } }
    }

    /// The position in the stored body, from which the request after a timeout resumes.
    var caughtUp: CaughtUpPosition? {
        get { open.withLock { $0.caughtUp } }
        set { open.withLock { $0.caughtUp = newValue } }
    }

    func update<Step: Sendable>(_ body: (inout PollState<FeedWaiter>) -> Step) -> Step {
        open.withLock { body(&$0.state) }
    }

    /// Stores the timer's cancellation closure. Returns false if the poll is done, in which case
    /// the caller must cancel the timer.
    func keep(timer stop: @escaping @Sendable () -> Void) -> Bool {
        open.withLock { open in
            guard !open.state.isDone else { return false }
            open.stopTimer = stop
            return true
        }
    }

    func close() -> (answer: SyncCompletion?, stopTimer: (@Sendable () -> Void)?) {
        open.withLock { open in
            defer { (open.respond, open.stopTimer, open.caughtUp) = (nil, nil, nil) }
            return (open.respond, open.stopTimer)
        }
    }
}
