/// The timing of an animation, which the libvips tools can read but cannot set.
struct AnimationTiming {
    /// The duration of each frame in milliseconds.
    let delays: [Int]
    /// The number of times that the animation plays, or 0 for no end.
    let loops: Int

    /// The duration that libvips gives a frame without timing.
    private static let defaultMilliseconds = 100

    /// Writes the timing into an animated WebP file that libvips has created without one.
    ///
    /// - SeeAlso: RFC 9649, "Animation".
    func apply(to webP: inout [UInt8]) {
        var (chunk, remaining) = (12, delays[...])
        func read(_ field: Range<Int>) -> Int {
            field.reversed().reduce(0) { $0 << 8 | Int(webP[chunk + $1]) }
        }
        func write(_ value: Int, to field: Range<Int>) {
            for (index, offset) in field.enumerated() {
                webP[chunk + offset] = UInt8(truncatingIfNeeded: value >> (8 * index))
            }
        }
        let (size, loopCount, duration) = (4..<8, 12..<14, 20..<23)
        while chunk + duration.upperBound <= webP.count {
            if webP[chunk...].starts(with: "ANIM".utf8) {
                write(loops, to: loopCount)
            } else if webP[chunk...].starts(with: "ANMF".utf8) {
                // The encoder merges equal frames. Browsers replace delays of up to 10 ms.
                let merged = remaining.prefix(max(1, read(duration) / Self.defaultMilliseconds))
                remaining = remaining.dropFirst(merged.count)
                write(
                    merged.reduce(0) { $0 + ($1 > 10 ? $1 : Self.defaultMilliseconds) },
                    to: duration
                )
            }
            chunk += size.upperBound + (read(size) + 1) / 2 * 2
        }
    }
}
