import GatewayCore

/// Processes the items of one request with bounded concurrency.
extension Call {
    /// Runs `body` for all items with bounded concurrency, and returns the results in no particular
    /// order. A failure does not affect the other items.
    func forEach<Item: Sendable, Outcome: Sendable>(
        _ items: [Item],
        _ body: @escaping @Sendable (Item) async throws -> Outcome
    ) async -> [Result<Outcome, any Error>] {
        await withTaskGroup(of: Result<Outcome, any Error>.self) { group in
            var outcomes: [Result<Outcome, any Error>] = []
            for (number, item) in items.enumerated() {
                if number >= concurrencyMax, let outcome = await group.next() {
                    outcomes.append(outcome)
                }
                group.addTask {
                    do { return .success(try await body(item)) } catch { return .failure(error) }
                }
            }
            for await outcome in group { outcomes.append(outcome) }
            return outcomes
        }
    }
}

/// The maximum number of devices in one request. Bots send to a whole room at once.
let devicesMax = 5_000

/// The maximum number of commands in flight for one request.
private let concurrencyMax = 64
