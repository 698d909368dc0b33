import Primitives

/// A single-value cache for a document from an OIDC provider. Concurrent callers share one fetch.
actor AsyncCache<Value: Sendable> {
    typealias Outcome = Result<Value, OpenIDFailure>

    /// The default maximum age of a cached value.
    static var lifetimeMilliseconds: UInt64 { 3_600_000 }
    /// The time for which a failure is cached, so that callers do not wait for another attempt.
    static var failureLifetimeMilliseconds: UInt64 { 5_000 }

    private let fetch: @Sendable () async throws(OpenIDFailure) -> Value
    private let now: @Sendable () -> MonotonicTime
    private var last: (outcome: Outcome, begun: MonotonicTime)?
    private var inFlight: Task<Outcome, Never>?

    init(
        now: @escaping @Sendable () -> MonotonicTime,
        by fetch: @escaping @Sendable () async throws(OpenIDFailure) -> Value
    ) {
        self.fetch = fetch
        self.now = now
    }

    /// Returns the cached value, fetching it if necessary.
    ///
    /// - Parameter age: The maximum age in milliseconds. An older value is fetched again.
    func value(notOlderThan age: UInt64 = lifetimeMilliseconds) async throws(OpenIDFailure) -> Value
    {
        if let inFlight { return try await inFlight.value.get() }
        let begun = now()
        if let last {
            switch last.outcome {
            case .success(let value) where begun.milliseconds(since: last.begun) < age: return value
            case .failure(let failure)
            where begun.milliseconds(since: last.begun) < Self.failureLifetimeMilliseconds:
                throw failure
            default: break
            }
        }
        let task = Task { [fetch] () -> Outcome in
            do throws(OpenIDFailure) { return .success(try await fetch()) } catch {
                return .failure(error)
            }
        }
        inFlight = task
        let outcome = await task.value
        // A failure is cached from its end, because a timeout takes as long as the cache lasts.
        if case .failure = outcome { last = (outcome, now()) } else { last = (outcome, begun) }
        inFlight = nil
        return try outcome.get()
    }
}
