package import Primitives

extension UpgradeReport {
    package func encode(into writer: inout ByteWriter) {
        writer.u8(levels.lowerBound.raw)
        writer.u8(levels.upperBound.raw)
        writer.u8(recordedLevel.raw)
        writer.u8(requestedLevel?.raw ?? 0)
        writer.u8(
            (allowsAutoFinalization ? 1 : 0) | (snapshotsPaused ? 2 : 0) | (hasFaults ? 4 : 0)
        )
        writer.u32(healthySeconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let (lowest, highest) = (FeatureLevel(try reader.u8()), FeatureLevel(try reader.u8()))
        guard lowest <= highest else { throw .invalid("the range of feature levels is empty") }
        levels = lowest...highest
        recordedLevel = FeatureLevel(try reader.u8())
        let requested = try reader.u8()
        requestedLevel = requested == 0 ? nil : FeatureLevel(requested)
        let flags = try reader.u8()
        guard flags < 8 else { throw .invalid("a node report has unknown flags") }
        (allowsAutoFinalization, snapshotsPaused) = (flags & 1 != 0, flags & 2 != 0)
        hasFaults = flags & 4 != 0
        healthySeconds = try reader.u32()
    }
}
