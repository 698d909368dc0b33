import Glibc

/// `2026-11-21T10:15:02Z`
package func utc(milliseconds: UInt64) -> String {
    var seconds = time_t(milliseconds / 1_000)
    var parts = tm()
    gmtime_r(&seconds, &parts)
    func two(_ value: Int32) -> String { value < 10 ? "0\(value)" : String(value) }
    return "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        + "T\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec))Z"
}

/// Milliseconds since 1970 of what `utc` gives; also without the seconds, the `Z`, or with a space for the `T`. Nil for
/// anything else.
package func milliseconds(utc text: String) -> UInt64? {
    let digits = text.hasSuffix("Z") ? text.dropLast() : text[...]
    let parts = digits.split(omittingEmptySubsequences: false) { "-T: ".contains($0) }
    let numbers = parts.compactMap { $0.allSatisfy(\.isWholeNumber) ? Int32($0) : nil }
    guard numbers.count == parts.count, (5...6).contains(parts.count) else { return nil }
    guard numbers[0] <= 9_999 else { return nil }
    var moment = tm()
    moment.tm_year = numbers[0] - 1900
    moment.tm_mon = numbers[1] - 1
    moment.tm_mday = numbers[2]
    moment.tm_hour = numbers[3]
    moment.tm_min = numbers[4]
    moment.tm_sec = numbers.count > 5 ? numbers[5] : 0
    let seconds = timegm(&moment)
    // What is not in a calendar, `timegm` puts somewhere else.
    let isReal = moment.tm_mon == numbers[1] - 1 && moment.tm_mday == numbers[2]
    guard seconds >= 0, isReal, moment.tm_hour == numbers[3], moment.tm_min == numbers[4] else {
        return nil
    }
    return UInt64(seconds) * 1_000
}
