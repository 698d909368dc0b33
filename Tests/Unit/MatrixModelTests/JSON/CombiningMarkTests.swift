import Foundation
import MatrixModel
import Primitives
import Testing

/// Tests the limit on consecutive combining marks in JSON strings, and the exemption of stored
/// JSON.
@Suite("The limit on consecutive combining marks")
struct CombiningMarkTests {
    private func marks(_ count: Int, _ mark: String = "\u{301}") -> String {
        String(repeating: mark, count: count)
    }

    private func parseError(_ json: String, _ limits: JSONLimits = JSONLimits()) -> JSONError? {
        do throws(JSONError) {
            _ = try JSONDocument(parsing: json, limits: limits)
            return nil
        } catch { return error }
    }

    @Test("Every scalar whose decomposition begins with a non-starter counts as a mark")
    func allScalars() {
        for scalar in (0...0x10FFFF).compactMap({ Unicode.Scalar(UInt32($0)) })
        where scalar.properties.generalCategory != .unassigned {
            var isMark = scalar.properties.canonicalCombiningClass != .notReordered
            if !isMark, scalar.properties.isGraphemeExtend {
                let first = String(scalar).decomposedStringWithCanonicalMapping.unicodeScalars.first
                isMark = first?.properties.canonicalCombiningClass != .notReordered
            }
            if CombiningMarks.isNonStarter(scalar) != isMark {
                Issue.record("U+\(String(scalar.value, radix: 16)) is misclassified")
            }
        }
    }

    @Test(
        "A JSON string may contain 30 consecutive marks but not 31, in any encoding",
        arguments: ["\u{301}", "\u{F73}", "\u{20D0}", "\u{1D165}", #"\u0316"#, #"\ud834\udd65"#]
    )
    func boundary(mark: String) {
        #expect(parseError(#""a\#(marks(30, mark))b\#(marks(30, mark))""#) == nil)
        #expect(parseError(#""\#(marks(31, mark))""#) == .tooManyCombiningMarks(at: 1))
        #expect(parseError(#"{"\#(marks(31, mark))":1}"#) == .tooManyCombiningMarks(at: 2))
        #expect(parseError(#""\#(marks(15))\#(marks(1, mark))\#(marks(15))""#) != nil)
    }

    @Test("Stored JSON is exempt, so that it always remains readable")
    func stored() {
        #expect(parseError(#""\#(marks(100))""#, .stored) == nil)
    }

    @Test("Malformed UTF-8 before a run does not hide the run")
    func malformed() {
        for prefix: [UInt8] in [[0xE0], [0xF0, 0x90], [0x80], [0xFF], [0xCC]] {
            #expect(CombiningMarks.exceedLimit(in: (prefix + marks(31).utf8)[...]))
        }
    }

    @Test(
        "Long text in real scripts and long runs of emoji sequences are accepted",
        arguments: [
            "Tie\u{302}\u{301}ng Vie\u{323}\u{302}t", "क्षत्रिय", "น้ำแข็ง", "བསྒྲུབས་ཧཱུྃ", "בְּרֵאשִׁ֖ית", "بِسْمِ ٱللَّٰهِ",
            "\u{1112}\u{1161}\u{11AB}", "か\u{3099}", "中文", "မြန်မာ", "👩🏽‍👩🏻‍👧‍👦", "🇩🇪", "1️⃣",
            "🏴\u{E0067}\u{E0062}\u{E0073}\u{E0063}\u{E0074}\u{E007F}",
        ]
    )
    func realText(sample: String) {
        #expect(parseError(#""\#(String(repeating: sample, count: 200))""#) == nil)
    }
}
