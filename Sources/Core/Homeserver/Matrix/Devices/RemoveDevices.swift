package import MatrixModel
package import Primitives

/// A command that logs devices out.
///
/// If `deviceIDs` is empty, it logs out all devices except the dehydrated device, and also cancels
/// pending logins.
package struct RemoveDevices: UserCommand {
    package var userID: UserID
    package var deviceIDs: [DeviceID]
    package init(userID: UserID, deviceIDs: [DeviceID]) {
        self.userID = userID
        self.deviceIDs = deviceIDs
    }

    package static var kind: UInt8 { 28 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.strings(deviceIDs)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceIDs = try reader.strings(limit: Command.itemsMax)
    }

    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        let gone =
            try deviceIDs.isEmpty
            ? rows.loggedInDevices(userID).map(\.deviceID)
            : deviceIDs.filter { try rows.device(userID, $0) != nil }
        // A user without devices may still have browser sessions.
        let ended = try deviceIDs.isEmpty ? decider.invalidateConfirmations(of: userID) : []
        guard !gone.isEmpty || !ended.isEmpty else { return .repeated(.done, after: .zero) }
        return .append(try decider.remove(gone, of: userID) + ended, .done)
    }
}
