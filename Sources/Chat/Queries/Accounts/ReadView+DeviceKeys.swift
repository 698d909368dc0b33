package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
package import Sync

/// Reads stored keys, key counts and device list changes for end-to-end encryption.
extension ReadView {
    package func crossSigningKeys(of userID: UserID) throws(MatrixError) -> CrossSigningKeys? {
        try mappingErrors { try home(of: userID).crossSigningKeys(of: userID) }
    }

    /// Returns a device's identity keys as the device signed them.
    package func deviceKeys(of userID: UserID, _ deviceID: DeviceID) throws(MatrixError) -> [UInt8]?
    {
        try mappingErrors { try home(of: userID).deviceKeys(userID, deviceID)?.published }
    }

    /// Returns the numbers of a device's unclaimed keys.
    package func keyCounts(of device: Requester) throws(MatrixError) -> DeviceSection {
        try mappingErrors {
            let home = home(of: device.userID)
            return DeviceSection(try home.deviceCounts(device.userID, device.deviceID))
        }
    }

    /// Returns whether any device in a claim has a one-time key for the requested algorithm.
    package func hasOneTimeKey(for claim: ClaimKeys) throws -> Bool {
        let home = home(of: claim.userID)
        return try claim.requests.contains {
            (try home.deviceCounts(claim.userID, $0.deviceID).oneTime[$0.algorithm] ?? 0) > 0
        }
    }

    /// Returns the requests of a claim for devices that have no fallback key, and from 1 to
    /// `reserve` one-time keys.
    package func requests(
        of claim: ClaimKeys,
        withinReserve reserve: Int
    ) throws -> Set<ClaimKeys.DeviceKeyRequest> {
        let home = home(of: claim.userID)
        return try Set(claim.requests).filter { request in
            let counts = try home.deviceCounts(claim.userID, request.deviceID)
            let count = counts.oneTime[request.algorithm] ?? 0
            guard count > 0, count <= reserve else { return false }
            let fallbacks = try home.deviceKeys(claim.userID, request.deviceID)?.fallbacks ?? []
            return !fallbacks.contains { $0.algorithm == request.algorithm }
        }
    }

    /// Serves `GET /keys/changes`: the device list changes that syncs between two tokens would
    /// report.
    package func deviceLists(
        for requester: Requester,
        from first: String,
        to last: String
    ) throws(MatrixError) -> DeviceSection {
        func token(_ text: String) -> StreamToken? {
            // A position of Synapse counts as a position on another timeline.
            StreamToken(text)
                ?? service.synapseToken(text).map { _ in
                    StreamToken(
                        timelineNumber: ~settings.timelineNumber,
                        account: .zero,
                        positions: []
                    )
                }
        }
        guard let from = token(first), let to = token(last) else {
            throw MatrixError.invalidParam("from and to must be sync tokens from this server")
        }
        let user = requester.userID
        return try mappingErrors {
            // Positions from another timeline or a lost log are meaningless, so any user's devices
            // may have changed.
            let isKnown =
                try from.timelineNumber == settings.timelineNumber
                && !service.restarts().isLost(from, account: store.partition(of: user))
            let known = isKnown ? from.account : .zero
            var lists = DeviceLists()
            var rooms: [RoomID] = []
            for (roomID, row) in try home(of: user).memberships(user) {
                let until = to[row.roomPartition] ?? applied(row.roomPartition)
                switch row.membership {
                case "join":
                    rooms.append(roomID)
                    let since = isKnown ? from[row.roomPartition] : nil
                    let isNew = row.entered > known
                    try lists.note(roomID, since: since, isNew: isNew, until: until, self)
                case "leave", "ban":
                    if row.index > known, row.previous == "join", let room = try rows(of: roomID) {
                        try lists.noteLeft(
                            RoomAccess(room, userID: user, in: self),
                            at: row.position
                        )
                    }
                default: break
                }
            }
            var section = DeviceSection()
            let keyChanges = try home(of: user).keyUpdates(for: user).filter { $0.value > known }
            try lists.write(
                into: &section,
                for: user,
                keyChanges: keyChanges.map(\.key),
                in: rooms,
                self
            )
            return section
        }
    }
}
