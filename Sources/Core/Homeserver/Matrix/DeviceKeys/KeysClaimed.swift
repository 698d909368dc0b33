package import MatrixModel
package import Primitives

/// Keys of a user's devices were handed out.
package struct KeysClaimed: FactPayload {
    package struct Claim: Hashable, Sendable {
        package var deviceID: DeviceID
        package var algorithm: ByteString
        /// Where the one-time key was uploaded; zero: it is the fallback key.
        package var position: StreamPosition
        package init(deviceID: DeviceID, algorithm: ByteString, position: StreamPosition) {
            self.deviceID = deviceID
            self.algorithm = algorithm
            self.position = position
        }
    }

    package static var kind: UInt8 { 45 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var claims: [Claim]

    package init(userID: UserID, claims: [Claim]) {
        self.userID = userID
        self.claims = claims
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(claims.count)
        for claim in claims {
            writer.string(claim.deviceID)
            writer.string(claim.algorithm)
            writer.u64(claim.position.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        claims = try reader.list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            Claim(
                deviceID: try reader.string(),
                algorithm: try reader.string(),
                position: StreamPosition(try reader.u64())
            )
        }
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        for claim in claims {
            let device = DevicePlace(userID: userID, deviceID: claim.deviceID)
            let isThere = try rows.changeTally(device) { tally in
                if claim.position == .zero {
                    tally.unusedFallbacks.removeAll { $0 == claim.algorithm }
                } else {
                    let left = tally.oneTime[claim.algorithm] ?? 0
                    tally.oneTime[claim.algorithm] = left > 1 ? left - 1 : nil
                }
            }
            // Its device may have gone meanwhile.
            guard isThere, claim.position != .zero else { continue }
            rows.delete(
                rows.keys.oneTimeKey(userID, claim.deviceID, claim.algorithm, claim.position)
            )
        }
        rows.note(.user(userID: userID, .devices))
    }
}
