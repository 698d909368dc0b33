import Primitives

/// The emoji for short names and for colours.
package enum Emoji {
    /// Many short names are Unicode character names. `aliases` lists the others.
    private static let byName: [ByteString: String] = {
        // Only old Slack messages have this name.
        var table: [ByteString: String] = ["simple_smile": "🙂"]
        for scalar in (0x80..<0x2_0000 as Range<UInt32>).lazy.compactMap(Unicode.Scalar.init) {
            guard scalar.properties.isEmoji, let name = scalar.properties.name else { continue }
            let selector = scalar.properties.isEmojiPresentation ? "" : "\u{FE0F}"
            table[key(name.lowercased())] = String(scalar) + selector
        }
        for entry in aliases.utf8.split(whereSeparator: \.isSpace) {
            let parts = entry.split(separator: UInt8(ascii: "=")).map { String(Substring($0)) }
            for name in parts.dropLast() { table[key(name)] = parts.last }
        }
        return table
    }()

    private static let slackColours = ["good": "🟢", "warning": "🟡", "danger": "🔴"]
    /// Each circle with the hue, in degrees, at which its range ends.
    private static let hues = [(18, "🔴"), (38, "🟠"), (70, "🟡"), (175, "🟢"), (255, "🔵"), (330, "🟣")]

    /// Returns the emoji that Slack or GitHub shows for `:name:`.
    package static func named(_ name: String) -> String? { byName[key(name)] }

    /// Returns the circle that is closest to a named or hexadecimal colour. Unlike coloured text, an
    /// emoji appears in every client and in notifications.
    static func circle(colour: String) -> String? {
        let name = colour.lowercased()
        if let circle = slackColours[name] ?? named(name + "_circle")
            ?? named("large_\(name)_circle")
        {
            return circle
        }
        var digits = Array(name.utf8.drop { $0 == UInt8(ascii: "#") })
        if digits.count == 3 { digits = digits.flatMap { [$0, $0] } }
        guard digits.count == 6, let rgb = Int(String(decoding: digits, as: UTF8.self), radix: 16)
        else { return nil }
        let (red, green, blue) = (rgb >> 16 & 255, rgb >> 8 & 255, rgb & 255)
        let brightest = max(red, green, blue)
        let chroma = brightest - min(red, green, blue)
        guard chroma >= 32 else { return brightest < 128 ? "⚫" : "⚪" }
        let (base, offset): (Int, Int) =
            switch brightest {
            case red: (360, green - blue)
            case green: (120, blue - red)
            default: (240, red - green)
            }
        let hue = (base + 60 * offset / chroma) % 360
        return (hues.first { hue < $0.0 } ?? hues[0]).1
    }

    /// Slack and GitHub differ in their use of hyphens and underscores.
    private static func key(_ name: String) -> ByteString {
        let bytes = name.utf8.map { " -".utf8.contains($0) ? UInt8(ascii: "_") : $0 }
        return ByteString(String(decoding: bytes, as: UTF8.self))
    }
}
