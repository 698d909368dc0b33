package import Primitives

/// The habits that anomaly detection has learned for one user. This is all that is stored about the
/// user's past activity. See `Specs/Formats/Detection.md`.
package struct Baseline: Versioned {
    /// The number of days whose working hours are kept.
    static let adminDaysMax = 20

    /// The usual daily peak of each `Activity.Measure` in the short window, followed by those in
    /// the long window.
    package var peaks = SIMD8<UInt64>.zero
    /// The hours (UTC) in which the user ran admin commands, as one bit mask for each of the latest
    /// days with such commands.
    package var adminDays: [UInt32] = []

    package init() {}

    /// Adds one day. A peak rises faster than it falls, so that an occasional busy day stays usual.
    mutating func learn(peaks today: SIMD8<Double>, adminHours: UInt32) {
        for index in 0..<8 where today[index] > 0 {
            let usual = Double(peaks[index])
            let rate = usual == 0 ? 1 : today[index] > usual ? 0.3 : 0.05
            peaks[index] = UInt64(min(usual + rate * (today[index] - usual), 1e18).rounded())
        }
        if adminHours != 0 { adminDays = (adminDays + [adminHours]).suffix(Self.adminDaysMax) }
    }

    package func encode(into writer: inout ByteWriter) {
        for index in 0..<8 { writer.varint(peaks[index]) }
        writer.varint(adminDays.count)
        for hours in adminDays { writer.u32(hours) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        for index in 0..<8 { peaks[index] = try reader.varint() }
        adminDays = try reader.list(limit: Self.adminDaysMax) { reader throws(DecodeError) in
            try reader.u32()
        }
    }
}
