import Platform
import Primitives
import Testing

/// Tests the parser of the times that administrators enter.
@Suite struct TimeParsingTests {
    @Test(
        "RFC 3339 times and the forms that commands print are accepted",
        arguments: [
            "2026-12-29T17:30:00Z", "2026-12-29t17:30:00z", "2026-12-29T17:30:00+00:00",
            "2026-12-29 12:30:00-05:00", "2026-12-30T03:00:00.000000001+09:30",
            "2026-12-29 18:30:00 +0100", "2026-12-29 17:30", "2026-12-29 17:30:00 UTC",
        ]
    )
    func accepted(text: String) { #expect(parseUTC(text)?.milliseconds == 1_798_565_400_000) }

    @Test(
        "Ambiguous and impossible times are refused",
        arguments: [
            "2026-12-29 12:30-05", "2026-12-29 12:30 CST", "2026-12-29 05:30 PM", "2026-12-29",
            "01-02-03 12:30", "2026-12-29-12-30", "2026-02-29 12:30", "2026-12-29 24:00",
            "2026-12-29 12:30.5", "2026-12-29 12:30:00.Z", "2026-12-29 12:30Z+01:00", "",
            "2026-12-29 12:30+24:00", "1970-01-01 00:00+01:00", "2026-12-29 12:30:61",
        ]
    )
    func refused(text: String) { #expect(parseUTC(text) == nil) }

    @Test("A date means midnight where dates are allowed")
    func dates() {
        #expect(parseUTC("1970-01-02", allowsDate: true)?.milliseconds == 86_400_000)
        #expect(parseUTC("1970-01-01 00:01", allowsDate: true)?.milliseconds == 60_000)
        #expect(parseUTC("2026-02-29", allowsDate: true) == nil)
    }

    @Test("A restore point includes its whole second unless it has a fraction")
    func fractions() {
        let expected: [(String, UInt64)] = [("01", 1_999), ("01.25", 1_250), ("60", 59_999)]
        for (second, milliseconds) in expected {
            let time = parseUTC("1970-01-01T00:00:\(second)Z", toEndOfSecond: true)
            #expect(time?.milliseconds == milliseconds)
        }
    }
}
