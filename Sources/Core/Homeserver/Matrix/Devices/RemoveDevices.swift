package import Primitives

extension RemoveDevices {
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
