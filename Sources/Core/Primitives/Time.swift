/// The length of a day. Like Unix time, it ignores leap seconds and daylight saving time.
@inlinable package var millisecondsPerDay: UInt64 { 86_400_000 }

/// An instant on the wall clock, with a resolution of one millisecond.
///
/// The wall clock can jump in both directions. Use this type for times that are stored, displayed
/// or sent to another node, and `MonotonicTime` for timeouts and rate limits. All arithmetic
/// saturates.
package struct WallTime: Hashable, Comparable, Sendable {
    /// The number of milliseconds since 1970-01-01 00:00:00 UTC.
    package let milliseconds: UInt64

    @inlinable package init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    /// The Unix epoch, which precedes every other instant.
    @inlinable package static var zero: WallTime { WallTime(milliseconds: 0) }
    @inlinable package static var distantFuture: WallTime { WallTime(milliseconds: .max) }

    @inlinable package static func < (a: WallTime, b: WallTime) -> Bool {
        a.milliseconds < b.milliseconds
    }

    @inlinable package func adding(milliseconds duration: UInt64) -> WallTime {
        WallTime(milliseconds: milliseconds + min(duration, .max - milliseconds))
    }

    @inlinable package func subtracting(milliseconds duration: UInt64) -> WallTime {
        WallTime(milliseconds: milliseconds - min(duration, milliseconds))
    }

    /// Returns the time that has passed since `earlier`, or 0 if `earlier` is not earlier.
    @inlinable package func milliseconds(since earlier: WallTime) -> UInt64 {
        milliseconds - min(earlier.milliseconds, milliseconds)
    }
}

/// An instant on one machine's monotonic clock, with a resolution of one nanosecond.
///
/// The origin is arbitrary, so a value has no meaning on another machine or after a reboot. All
/// arithmetic saturates.
package struct MonotonicTime: Hashable, Comparable, Sendable {
    /// The number of nanoseconds since the clock's origin.
    package let nanoseconds: UInt64

    @inlinable package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    @inlinable package init(milliseconds: UInt64) {
        nanoseconds = milliseconds > .max / 1_000_000 ? .max : milliseconds * 1_000_000
    }

    /// The clock's origin, which precedes every other instant.
    @inlinable package static var zero: MonotonicTime { MonotonicTime(nanoseconds: 0) }
    @inlinable package static var distantFuture: MonotonicTime { MonotonicTime(nanoseconds: .max) }

    /// The number of whole milliseconds since the clock's origin.
    @inlinable package var milliseconds: UInt64 { nanoseconds / 1_000_000 }

    @inlinable package static func < (a: MonotonicTime, b: MonotonicTime) -> Bool {
        a.nanoseconds < b.nanoseconds
    }

    @inlinable package func adding(nanoseconds duration: UInt64) -> MonotonicTime {
        MonotonicTime(nanoseconds: nanoseconds + min(duration, .max - nanoseconds))
    }

    @inlinable package func adding(milliseconds duration: UInt64) -> MonotonicTime {
        adding(nanoseconds: MonotonicTime(milliseconds: duration).nanoseconds)
    }

    /// Returns the time that has passed since `earlier`, or 0 if `earlier` is not earlier.
    @inlinable package func nanoseconds(since earlier: MonotonicTime) -> UInt64 {
        nanoseconds - min(earlier.nanoseconds, nanoseconds)
    }

    /// Returns the whole milliseconds since `earlier`, or 0 if `earlier` is not earlier.
    @inlinable package func milliseconds(since earlier: MonotonicTime) -> UInt64 {
        nanoseconds(since: earlier) / 1_000_000
    }
}

extension ByteWriter {
    /// Writes the milliseconds since 1970 as a varint.
    @inlinable package mutating func varint(_ time: WallTime) { varint(time.milliseconds) }
}

extension ByteReader {
    /// Reads a varint of milliseconds since 1970.
    @inlinable package mutating func wallTime() throws(DecodeError) -> WallTime {
        WallTime(milliseconds: try varint())
    }
}
