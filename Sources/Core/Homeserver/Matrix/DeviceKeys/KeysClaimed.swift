package import MatrixModel
package import Primitives

/// A fact that records that keys of a user's devices were claimed.
package struct KeysClaimed: FactPayload {
    /// One claimed key.
    package struct Claim: Hashable, Sendable {
        package var deviceID: DeviceID
        package var algorithm: ByteString
        /// The position at which the one-time key was uploaded, or zero for the fallback key.
        package var position: StreamPosition
        package init(deviceID: DeviceID, algorithm: ByteString, position: StreamPosition) {
            self.deviceID = deviceID
            self.algorithm = algorithm
            self.position = position
        }
    }

    package static var kind: UInt8 { 45 }
    package var restoreRule: RestoreRule { .undo }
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

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        for claim in claims {
            let device = UserDeviceID(userID: userID, deviceID: claim.deviceID)
            let deviceExists = try rows.changeDeviceCounts(device) { counts in
                if claim.position == .zero {
                    counts.unusedFallbacks.removeAll { $0 == claim.algorithm }
                } else {
                    let left = counts.oneTime[claim.algorithm] ?? 0
                    counts.oneTime[claim.algorithm] = left > 1 ? left - 1 : nil
                }
            }
            // The device may have been removed in the meantime.
            guard deviceExists, claim.position != .zero else { continue }
            rows.delete(
                rows.keys.oneTimeKey(userID, claim.deviceID, claim.algorithm, claim.position)
            )
        }
        rows.notify(.user(userID: userID, .deviceCounts))
        rows.notify(.keysClaimed(userID: userID))
    }
}
