package import MatrixModel
package import Primitives
import Projections

/// A fact that ends a user's sessions with a soft logout, after the account has lost log entries.
/// The devices keep their encryption keys for the next login.
package struct SessionsEnded: FactPayload {
    package static var kind: UInt8 { 226 }
    /// The backup lacks the lost logouts too.
    package var restoreRule: RestoreRule { .keepLatest(.sessions(userID)) }
    package var userID: UserID
    package var deviceIDs: [DeviceID]
    /// The least new `AccountRow.passwordVersion`, which ends the credentials that are bound to it.
    package var passwordVersion: UInt64
    /// The app passwords that were created before this time are revoked.
    package var time: WallTime

    package init(userID: UserID, deviceIDs: [DeviceID], passwordVersion: UInt64, at time: WallTime)
    {
        self.time = time
        (self.userID, self.deviceIDs, self.passwordVersion) = (userID, deviceIDs, passwordVersion)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.strings(deviceIDs)
        writer.varint(passwordVersion)
        writer.varint(time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceIDs = try reader.strings(limit: EntryBody.factsMax)
        passwordVersion = try reader.varint()
        time = try reader.wallTime()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        try rows.change(rows.keys.account(userID)) {
            $0.passwordVersion = max($0.passwordVersion &+ 1, passwordVersion)
            $0.sessionsEndedAt = max($0.sessionsEndedAt, time)
        }
        // Unlike `tokensRevoked`, this change does not answer a waiting sync with a hard logout.
        rows.notify(.locked(userID: userID))
        for id in deviceIDs {
            guard let device = try rows[rows.keys.device(userID, id)] else { continue }
            try rows.change(rows.keys.accessToken(device.tokenMAC)) { $0.hasEnded = true }
        }
    }
}
