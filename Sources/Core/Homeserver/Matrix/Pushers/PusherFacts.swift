package import MatrixModel
package import Primitives
import Projections

/// A fact that creates, updates or removes a pusher.
package struct PusherSet: FactPayload {
    package static var kind: UInt8 { 56 }
    package var restoreRule: RestoreRule { .sessions(.keepPusherRemoval(self)) }
    package var userID: UserID
    package var id: PusherID
    /// Nil if the pusher is removed.
    package var deviceID: DeviceID?
    package var setAt: WallTime
    /// The encrypted configuration, or empty if the pusher is removed.
    package var sealed: [UInt8]

    package init(
        userID: UserID,
        id: PusherID,
        deviceID: DeviceID? = nil,
        setAt: WallTime = .zero,
        sealed: [UInt8] = []
    ) {
        self.userID = userID
        self.id = id
        self.deviceID = deviceID
        self.setAt = setAt
        self.sealed = sealed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        id.encode(into: &writer)
        writer.stringOrEmpty(deviceID)
        writer.varint(setAt)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = try PusherID(from: &reader)
        deviceID = try reader.stringOrNil()
        setAt = try reader.wallTime()
        sealed = Array(try reader.blob())
    }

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

/// A fact that records the position up to which a push gateway has accepted the events of a
/// partition's rooms.
package struct EventsPushed: FactPayload {
    package static var kind: UInt8 { 57 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var id: PusherID
    package var partition: UInt16
    /// `StreamPosition.raw` of the event.
    package var position: UInt64

    package init(userID: UserID, id: PusherID, partition: UInt16, position: UInt64) {
        self.userID = userID
        self.id = id
        self.partition = partition
        self.position = position
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        id.encode(into: &writer)
        writer.u16(partition)
        writer.u64(position)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = try PusherID(from: &reader)
        partition = try reader.u16()
        position = try reader.u64()
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        guard try rows[rows.keys.pusher(userID, id)] != nil else { return }
        rows.putBlind(rows.keys.pushed(userID, id, PartitionID(partition)), Counter(position))
    }
}
