package import Logging
package import Primitives

/// The allowlist of field names in log messages. The handler masks the value of any other field, so
/// each kind of value needs a deliberate decision before it can be logged.
///
/// Never log message bodies, room or display names, account data, passwords, tokens or query
/// strings.
package enum LogKey: String, Sendable, CaseIterable {
    case address, bytes, code, command, count, epoch, file, from, index, level, limit
    case method, name, node, partition, pid, port, reason, records, replica, request, role, route
    case source, state, status, target, term, to, version
    case cores, connections
    case requestThreads = "request_threads"
    case eventLoops = "event_loops"
    case memoryBytes = "memory_bytes"
    case cacheBytes = "cache_budget_bytes"
    case duration = "duration_ms"
    case stages = "stages_ms"
    case notBefore = "not_before"
    case notAfter = "not_after"
    /// A user ID in clear text. It is logged only if the operator may have to lock the account.
    case account
    /// These values are logged as pseudonyms, which are stable within one run of the process.
    case user, room, device

    var isPersonal: Bool {
        switch self {
        case .user, .room, .device: true
        default: false
        }
    }
}

/// The value of a log field: a number or a short text that the server generated.
package struct LogValue: Sendable, CustomStringConvertible, ExpressibleByStringInterpolation,
    ExpressibleByIntegerLiteral
{
    package let description: String
    package init(stringLiteral value: String) { description = value }
    package init(integerLiteral value: Int) { description = String(value) }
    package init(_ code: ErrorCode) { description = code.rawValue }
    package init(_ value: some CustomStringConvertible) { description = value.description }
}

extension Logger {
    /// Logs a constant message, with the variable data as fields.
    package func log(
        _ level: Logger.Level,
        _ message: StaticString,
        _ fields: KeyValuePairs<LogKey, LogValue> = [:]
    ) {
        guard logLevel <= level else { return }
        var metadata: Logger.Metadata = [:]
        for (key, value) in fields { metadata[key.rawValue] = .string(value.description) }
        log(level: level, "\(message)", metadata: metadata)
    }
}
