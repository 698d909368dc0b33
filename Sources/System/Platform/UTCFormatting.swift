import Glibc
package import Primitives

/// Formats a time as in RFC 3339, for example `2026-11-21T10:15:02Z`.
package func utc(_ time: WallTime) -> String {
    var seconds = time_t(time.milliseconds / 1_000)
    var parts = tm()
    gmtime_r(&seconds, &parts)
    func two(_ value: Int32) -> String { value < 10 ? "0\(value)" : String(value) }
    return "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        + "T\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec))Z"
}

/// Formats a time for command output, for example `2026-11-21 10:15:02 UTC`.
package func readableUTC(_ time: WallTime) -> String {
    String(utc(time).dropLast().map { $0 == "T" ? " " : $0 }) + " UTC"
}

/// Parses a UTC time, such as `2026-12-24T17:30:00Z`, `2026-12-24 17:30:00 UTC` or `2026-12-24 17:30`.
///
/// - Returns: The time, or nil if `text` is not a valid time.
package func parseUTC(_ text: String) -> WallTime? {
    let digits = text.dropLast(text.hasSuffix(" UTC") ? 4 : text.hasSuffix("Z") ? 1 : 0)
    let parts = digits.split(omittingEmptySubsequences: false) { "-T: ".contains($0) }
    let numbers = parts.compactMap { $0.allSatisfy(\.isWholeNumber) ? Int32($0) : nil }
    guard numbers.count == parts.count, (5...6).contains(parts.count) else { return nil }
    guard numbers[0] <= 9_999 else { return nil }
    var components = tm()
    components.tm_year = numbers[0] - 1900
    components.tm_mon = numbers[1] - 1
    components.tm_mday = numbers[2]
    components.tm_hour = numbers[3]
    components.tm_min = numbers[4]
    components.tm_sec = numbers.count > 5 ? numbers[5] : 0
    let seconds = timegm(&components)
    // `timegm` normalises invalid dates, so a changed field indicates invalid input.
    let isReal = components.tm_mon == numbers[1] - 1 && components.tm_mday == numbers[2]
    guard seconds >= 0, isReal, components.tm_hour == numbers[3], components.tm_min == numbers[4]
    else {
        return nil
    }
    return WallTime(milliseconds: UInt64(seconds) * 1_000)
}
