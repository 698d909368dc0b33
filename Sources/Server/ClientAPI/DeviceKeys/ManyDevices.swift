import GatewayCore

extension Call {
    /// Does the same for many, some at a time, and says what came of each, in no order. One that fails keeps
    /// none of the others back.
    func forEach<Item: Sendable, Outcome: Sendable>(
        _ items: [Item],
        _ body: @escaping @Sendable (Item) async throws -> Outcome
    ) async -> [Result<Outcome, any Error>] {
        await withTaskGroup(of: Result<Outcome, any Error>.self) { group in
            var outcomes: [Result<Outcome, any Error>] = []
            for (number, item) in items.enumerated() {
                if number >= togetherMax, let outcome = await group.next() {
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

/// Of one request: bots write to a whole room at once.
let devicesMax = 5_000

/// Commands of one request that are under way together.
private let togetherMax = 64
