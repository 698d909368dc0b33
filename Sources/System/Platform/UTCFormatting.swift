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

/// Parses a time in RFC 3339 format, such as `2026-12-24T18:30:00.5+01:00`.
///
/// The seconds are optional. The zone may also be `+0100` or `UTC`, and is UTC if it is omitted.
/// Other zone names and offsets without minutes are refused, because they are ambiguous.
///
/// - Parameter toEndOfSecond: Whether a time without a fraction means its last millisecond.
/// - Parameter allowsDate: Whether a date without a time is valid. It means 00:00 UTC.
/// - Returns: The time, or nil if `text` is not a valid time.
package func parseUTC(
    _ text: String,
    toEndOfSecond: Bool = false,
    allowsDate: Bool = false
) -> WallTime? {
    var rest = Array(text.utf8)[...]
    if allowsDate, rest.count == "YYYY-MM-DD".count { rest += "T00:00".utf8 }
    func skip(_ choices: String...) -> Bool {
        guard let found = choices.first(where: { rest.starts(with: $0.utf8) }) else { return false }
        rest = rest.dropFirst(found.utf8.count)
        return true
    }
    func number(in range: ClosedRange<Int32>, digits count: Int = 2) -> Int32? {
        let digits = rest.prefix(count).map { Int32($0) - Int32(UInt8(ascii: "0")) }
        guard digits.count == count, digits.allSatisfy({ (0...9).contains($0) }) else { return nil }
        rest = rest.dropFirst(count)
        let value: Int32 = digits.reduce(0) { $0 * 10 + $1 }
        return range.contains(value) ? value : nil
    }
    guard let year = number(in: 0...9_999, digits: 4), skip("-"),
        let month = number(in: 1...12), skip("-"), let day = number(in: 1...31),
        skip("T", "t", " "), let hour = number(in: 0...23), skip(":"),
        let minute = number(in: 0...59)
    else { return nil }
    var milliseconds: Int32 = toEndOfSecond ? 999 : 0
    if skip(":") {
        guard let second = number(in: 0...60) else { return nil }
        if skip(".") {
            var fraction: [Int32] = []
            while let digit = number(in: 0...9, digits: 1) { fraction.append(digit) }
            guard !fraction.isEmpty else { return nil }
            fraction += [0, 0]
            milliseconds = fraction.prefix(3).reduce(0) { $0 * 10 + $1 }
        }
        // Unix time has no leap seconds.
        milliseconds = min(second * 1_000 + milliseconds, 59_999)
    }
    var offsetMinutes: Int32 = 0
    if !skip("Z", "z", " UTC"), !rest.isEmpty {
        let isWest = skip("-", " -")
        guard isWest || skip("+", " +"), let hours = number(in: 0...23) else { return nil }
        _ = skip(":")
        guard let minutes = number(in: 0...59) else { return nil }
        offsetMinutes = hours * 60 + minutes
        if isWest { offsetMinutes.negate() }
    }
    var date = tm()
    (date.tm_year, date.tm_mon, date.tm_mday) = (year - 1900, month - 1, day)
    (date.tm_hour, date.tm_min) = (hour, minute)
    let seconds: Int = timegm(&date) - Int(offsetMinutes) * 60
    // `timegm` moves a day that does not exist into the next month.
    guard rest.isEmpty, date.tm_mday == day, seconds >= 0 else { return nil }
    return WallTime(milliseconds: UInt64(seconds) * 1_000 + UInt64(milliseconds))
}
