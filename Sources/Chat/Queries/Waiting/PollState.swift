/// The state machine of one long poll, without locks, timers or I/O.
///
/// The owner reports each input and performs the returned action outside its lock. For any
/// interleaving, the machine requests exactly one response, unless `end` is called first.
///
/// - Parameter Waiter: The change feed's handle for a waiting request.
package struct PollState<Waiter: Sendable>: Sendable {
    private enum Phase {
        /// A pass is running on the read pool. The next phase is `registering` or `done`.
        case reading
        /// The pass has produced `body`, and registration with the change feed is pending. The next
        /// phase is `waiting`, `reading` after a wake-up, or `done` after a timeout.
        case registering(body: [UInt8], wasWoken: Bool)
        /// The poll is registered with the change feed. The next phase is `reading` after a
        /// wake-up, or `done` after a timeout.
        case waiting(Waiter, body: [UInt8])
        /// The poll has been completed or cancelled.
        case done
    }

    /// The action to take after a pass.
    package enum AfterPass: Sendable, Equatable {
        /// The poll has already ended.
        case nothing
        /// Register with the change feed, and pass the result to `registered`.
        case register
        case respond([UInt8])
    }

    /// The action to take after registering with the change feed.
    package enum AfterRegistering: Sendable, Equatable {
        /// Wait for the change feed, the timer or the client.
        case nothing
        /// Start the timeout timer, and then wait.
        case startTimer
        case readAgain
        case respond([UInt8])
    }

    private var phase = Phase.reading
    /// Whether to respond as soon as no pass is running.
    private var isExpired = false
    private var hasTimer = false

    package init() {}

    package var isDone: Bool { if case .done = phase { true } else { false } }

    /// Whether the current pass is the last one, regardless of its result.
    package var isLastPass: Bool { isExpired }

    /// Reports that a pass has finished.
    ///
    /// - Parameter hasUpdates: Whether to respond now instead of waiting for changes.
    package mutating func passFinished(_ body: [UInt8], hasUpdates: Bool) -> AfterPass {
        guard case .reading = phase else { return .nothing }
        guard hasUpdates || isExpired else {
            phase = .registering(body: body, wasWoken: false)
            return .register
        }
        phase = .done
        return .respond(body)
    }

    /// Reports the result of registering with the change feed.
    ///
    /// - Parameter waiter: Nil if there were changes since the pass.
    /// - Returns: The next step, and any waiter that must be removed from the feed.
    package mutating func registered(
        _ waiter: Waiter?
    ) -> (step: AfterRegistering, unwanted: Waiter?) {
        guard case .registering(let body, let wasWoken) = phase else { return (.nothing, waiter) }
        if isExpired {
            phase = .done
            return (.respond(body), waiter)
        }
        guard let waiter, !wasWoken else {
            phase = .reading
            return (.readAgain, waiter)
        }
        phase = .waiting(waiter, body: body)
        defer { hasTimer = true }
        return (hasTimer ? .nothing : .startTimer, nil)
    }

    /// Reports a wake-up from the change feed, which has already removed the waiter.
    ///
    /// - Returns: Whether to start another pass now.
    package mutating func woken() -> Bool {
        switch phase {
        case .registering(let body, _):
            phase = .registering(body: body, wasWoken: true)
            return false
        case .waiting:
            phase = .reading
            return true
        case .reading, .done: return false
        }
    }

    /// Makes the current or next pass the last one, without completing the poll.
    ///
    /// - Returns: The waiter, if the poll is waiting. The caller must wake it or call `expire`.
    package mutating func timeOut() -> Waiter? {
        isExpired = true
        return if case .waiting(let waiter, _) = phase { waiter } else { nil }
    }

    /// Reports that the poll timed out or was superseded. It completes with the body of the last
    /// pass, either now or when the running pass ends.
    ///
    /// - Returns: The body to send now, and the waiter that must be removed from the feed.
    package mutating func expire() -> (body: [UInt8], unwanted: Waiter)? {
        isExpired = true
        guard case .waiting(let waiter, let body) = phase else { return nil }
        phase = .done
        return (body, waiter)
    }

    /// Ends the poll because the client has disconnected or receives an error. No response is
    /// requested afterwards.
    ///
    /// - Returns: Whether a response was still pending, and any waiter that must be removed from
    ///   the feed.
    package mutating func end() -> (wasOpen: Bool, unwanted: Waiter?) {
        defer { phase = .done }
        switch phase {
        case .reading, .registering: return (true, nil)
        case .waiting(let waiter, _): return (true, waiter)
        case .done: return (false, nil)
        }
    }
}
