package import MatrixModel
package import Primitives
import Projections

/// Removes messages that a device has: it came back with the token that followed them.
package struct TakeToDevice: CommandPayload {
    /// Of one command.
    package static let placesMax = 500

    package var userID: UserID
    package var places: [ToDevicePlace]
    package init(userID: UserID, places: [ToDevicePlace]) {
        self.userID = userID
        self.places = places
    }

    package static var kind: UInt8 { 37 }
    package static var isRemembered: Bool { false }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.places(places)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        places = try reader.places()
    }

    package var scopes: [ByteString] { [] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        // They go together, so the newest tells of all; a fold counts none that is gone.
        let isLeft = try places.reversed().contains {
            try rows[rows.keys.toDevice(userID, $0.deviceID, $0.position)] != nil
        }
        guard isLeft else { return .repeated(.done, after: .zero) }
        return .append([.toDeviceTaken(ToDeviceTaken(userID: userID, places: places))], .done)
    }
}

/// To-device messages came to their devices.
package struct ToDeviceTaken: FactPayload {
    package static var kind: UInt8 { 47 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var places: [ToDevicePlace]

    package init(userID: UserID, places: [ToDevicePlace]) {
        self.userID = userID
        self.places = places
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.places(places)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        places = try reader.places()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        try rows.removeWaiting(places, of: userID, isDropped: false)
        rows.note(.user(userID: userID, .devices))
    }
}
