import Commands
import GatewayCore
import Homeserver
import MatrixModel

/// Processes the items of one request with bounded concurrency.
extension Call {
    /// Runs `body` for all items with bounded concurrency, and returns the results in no particular
    /// order. A failure does not affect the other items.
    func forEach<Item: Sendable, Outcome: Sendable>(
        _ items: [Item],
        concurrency: Int = concurrencyMax,
        _ body: @escaping @Sendable (Item) async throws -> Outcome
    ) async -> [Result<Outcome, any Error>] {
        await withTaskGroup(of: Result<Outcome, any Error>.self) { group in
            var outcomes: [Result<Outcome, any Error>] = []
            for (number, item) in items.enumerated() {
                if number >= concurrency, let outcome = await group.next() {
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

    /// Performs independent commands in as few log entries as possible, and returns their results in
    /// the same order. Each is charged to the caller's daily byte limit, and can fail on its own.
    ///
    /// - Parameter submit: Commits one command, which can be a batch.
    func performAll(
        _ commands: [RoutedCommand],
        using submit: @escaping @Sendable (RoutedCommand) async throws -> CommandResult
    ) async -> [Result<CommandResult, any Error>] {
        var results: [Result<CommandResult, any Error>?] = commands.map { routed in
            do {
                try limit(.bytesPerDay, cost: Double(routed.command.action.bytesRecorded))
                return nil
            } catch {
                return .failure(error)
            }
        }
        func run(_ groups: [CommandBatch.Group], of offsets: [Int]) async {
            let largest = groups.map(\.offsets.count).max() ?? 1
            let concurrency = min(concurrencyMax, batchedCommandsMax / largest)
            let outcomes = await forEach(groups, concurrency: concurrency) { group in
                let outcome: Result<CommandResult, any Error>
                do { outcome = .success(try await submit(group.routed)) } catch {
                    outcome = .failure(error)
                }
                return (group.offsets, outcome)
            }
            for case .success(let (members, outcome)) in outcomes {
                if case .success(.batch(let each)) = outcome {
                    for (member, result) in zip(members, each) {
                        results[offsets[member]] = result.map { .success($0) }
                    }
                } else {
                    for member in members { results[offsets[member]] = outcome }
                }
            }
        }
        let allowed = results.indices.filter { results[$0] == nil }
        let groups = CommandBatch.groups(
            of: allowed.map { commands[$0] },
            at: gateway.node.featureLevel,
            mintID: gateway.node.mintCommandID
        )
        await run(groups, of: allowed)
        let omitted = results.indices.filter { results[$0] == nil }
        await run(omitted.enumerated().map { (commands[$1], [$0]) }, of: omitted)
        return results.map { $0 ?? .failure(MatrixError.internalError) }
    }
}

/// The maximum number of devices in one request. Bots send to a whole room at once.
let devicesMax = 5_000

/// The maximum number of commands or batches in flight for one request.
private let concurrencyMax = 64
/// The maximum number of commands in these batches, so that other requests run in between.
private let batchedCommandsMax = 1_024
