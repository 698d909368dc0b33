import Primitives
import Projections

extension PusherSet {
    package var restoreRule: RestoreRule { .sessions(.keepPusherRemoval(self)) }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        let key = rows.keys.pusher(userID, id)
        if let deviceID, !sealed.isEmpty {
            rows.put(key, PusherRow(deviceID: deviceID, setAt: setAt, sealed: sealed))
            rows.putBlind(rows.keys.pusherOwner(id, userID), .empty)
        } else {
            rows.delete(key)
            rows.delete(rows.keys.pusherOwner(id, userID))
            rows.deleteBlind(rows.keys.pushed(userID, id))
        }
        rows.notify(.user(userID: userID, .pushers))
    }
}

extension EventsPushed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard try rows[rows.keys.pusher(userID, id)] != nil else { return }
        rows.putBlind(rows.keys.pushed(userID, id, PartitionID(partition)), Counter(position))
    }
}
