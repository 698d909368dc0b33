package import Primitives

/// A client uses the tokens that a renewal gave it: of the refresh tokens before, only the last one still holds.
package struct TokensRenewed: FactPayload {
    package static var kind: UInt8 { 53 }
    package static var version: UInt8 { 2 }
    package static var retention: Retention { .passing }
    package var tokenMAC: [UInt8]
    package var renewal: UInt64
    package var takenUpAt: WallTime

    package init(tokenMAC: [UInt8], renewal: UInt64, takenUpAt: WallTime) {
        self.tokenMAC = tokenMAC
        self.renewal = renewal
        self.takenUpAt = takenUpAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenMAC)
        writer.varint(renewal)
        writer.varint(takenUpAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenMAC = Array(try reader.blob())
        renewal = try reader.varint()
        takenUpAt = try reader.wallTime()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        // None where the device was logged out meanwhile.
        try rows.change(rows.keys.accessToken(tokenMAC)) {
            guard Renewal.isLater(renewal, than: $0.renewal) else { return }
            $0.renewal = renewal
            $0.renewedAt = takenUpAt
        }
    }
}
