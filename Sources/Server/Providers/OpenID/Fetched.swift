import Primitives

/// Something of a provider's that this server needs again and again: fetched by the first who asks, for all who do.
actor Fetched<Value: Sendable> {
    typealias Outcome = Result<Value, OpenIDFailure>

    /// How long it is good for.
    static var keptMilliseconds: UInt64 { 3_600_000 }
    /// After a failure nobody waits for the next one so long.
    static var failedMilliseconds: UInt64 { 5_000 }

    private let fetch: @Sendable () async throws(OpenIDFailure) -> Value
    private let now: @Sendable () -> MonotonicTime
    private var last: (outcome: Outcome, begun: MonotonicTime)?
    private var underWay: Task<Outcome, Never>?

    init(
        now: @escaping @Sendable () -> MonotonicTime,
        by fetch: @escaping @Sendable () async throws(OpenIDFailure) -> Value
    ) {
        self.fetch = fetch
        self.now = now
    }

    /// - Parameter age: what was fetched longer ago is fetched anew.
    func value(notOlderThan age: UInt64 = keptMilliseconds) async throws(OpenIDFailure) -> Value {
        if let underWay { return try await underWay.value.get() }
        let begun = now()
        if let last {
            switch last.outcome {
            case .success(let value) where begun.milliseconds(since: last.begun) < age: return value
            case .failure(let failure)
            where begun.milliseconds(since: last.begun) < Self.failedMilliseconds:
                throw failure
            default: break
            }
        }
        let task = Task { [fetch] () -> Outcome in
            do throws(OpenIDFailure) { return .success(try await fetch()) } catch {
                return .failure(error)
            }
        }
        underWay = task
        let outcome = await task.value
        last = (outcome, begun)
        underWay = nil
        return try outcome.get()
    }
}
