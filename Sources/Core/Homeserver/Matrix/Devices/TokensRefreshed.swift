package import Primitives

/// A fact that records that a client uses the tokens from a refresh. Of the earlier refresh tokens,
/// only the most recent stays valid.
package struct TokensRefreshed: FactPayload {
    package static var kind: UInt8 { 53 }
    package var restoreRule: RestoreRule { .keepLatest(.refresh(hexadecimal(tokenMAC))) }
    package static var version: UInt8 { 2 }
    package var tokenMAC: [UInt8]
    package var generation: UInt64
    package var confirmedAt: WallTime

    package init(tokenMAC: [UInt8], generation: UInt64, confirmedAt: WallTime) {
        self.tokenMAC = tokenMAC
        self.generation = generation
        self.confirmedAt = confirmedAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenMAC)
        writer.varint(generation)
        writer.varint(confirmedAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenMAC = Array(try reader.blob())
        generation = try reader.varint()
        confirmedAt = try reader.wallTime()
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        // The row is absent if the device was logged out in the meantime.
        try rows.change(rows.keys.accessToken(tokenMAC)) {
            guard RefreshGeneration.isLater(generation, than: $0.refreshGeneration) else { return }
            $0.refreshGeneration = generation
            $0.refreshedAt = confirmedAt
        }
    }
}
