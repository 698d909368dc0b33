import Primitives

extension KeysClaimed {
    package var restoreRule: RestoreRule { .undo }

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
