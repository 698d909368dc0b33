import Primitives
import Projections

extension DeviceRenamed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        try rows.change(rows.keys.device(userID, deviceID)) { $0.sealedName = sealedName }
        guard try rows[rows.keys.deviceKeys(userID, deviceID)]?.published.isEmpty == false else {
            return
        }
        rows.put(rows.keys.keyUpdates(userID, of: userID), Counter(place.index.raw))
        rows.notify(.user(userID: userID, .devices))
    }
}
