import Identity
import Platform
import Primitives
import Testing

/// An authenticator app that has read the page that a browser shows.
package struct Phone: Sendable {
    package let secret: [UInt8]

    package init(reading browser: Browser) throws {
        let mark = "<code>"
        let start = try #require(browser.text.ranges(of: mark).last?.upperBound)
        let text = browser.text[start...].prefix { $0 != "<" }.filter { $0 != " " }
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567")
        var (bytes, held, bits) = ([UInt8](), 0, 0)
        for letter in text {
            held = held << 5 | (try #require(letters.firstIndex(of: letter)))
            bits += 5
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(held >> bits & 255))
            held &= (1 << bits) - 1
        }
        secret = bytes
    }

    /// What it shows so many half-minutes from now. Each works once.
    package func code(in steps: Int = 0) -> String {
        let now = AuthenticatorCode.step(at: WallTime.now)
        return AuthenticatorCode.code(secret, step: UInt64(Int(now) + steps))
    }
}
