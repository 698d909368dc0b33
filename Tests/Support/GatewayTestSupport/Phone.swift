import Credentials
import Platform
import Primitives
import Testing

/// A fake TOTP authenticator app that reads its secret from the page in a browser.
package struct Phone: Sendable {
    package let secret: [UInt8]

    package init(reading browser: Browser) throws {
        let marker = "<code>"
        let start = try #require(browser.text.ranges(of: marker).last?.upperBound)
        let text = browser.text[start...].prefix { $0 != "<" }.filter { $0 != " " }
        let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567")
        var (bytes, held, bits) = ([UInt8](), 0, 0)
        for character in text {
            held = held << 5 | (try #require(alphabet.firstIndex(of: character)))
            bits += 5
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(held >> bits & 255))
            held &= (1 << bits) - 1
        }
        secret = bytes
    }

    /// Returns the code for the time `steps` 30-second intervals from now. Each code works once.
    package func code(in steps: Int = 0) -> String {
        let now = TOTP.step(at: WallTime.now)
        return TOTP.code(secret, step: UInt64(Int(now) + steps))
    }
}
