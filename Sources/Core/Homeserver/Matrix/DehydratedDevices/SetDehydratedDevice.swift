import Encryption
package import MatrixModel
package import Primitives

/// A command that stores a dehydrated device and its keys, replacing the previous one.
package struct SetDehydratedDevice: UserCommand {
    package var userID: UserID
    package var deviceID: DeviceID
    package var name: String
    /// A JSON object that is opaque to the server.
    package var data: [UInt8]
    /// The identity keys, as in `UploadKeys.published`.
    package var published: [UInt8]
    package var oneTime: [NamedKey]
    package var fallbacks: [NamedKey]

    package init(
        userID: UserID,
        deviceID: DeviceID,
        name: String,
        data: [UInt8],
        published: [UInt8],
        oneTime: [NamedKey],
        fallbacks: [NamedKey]
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.name = name
        self.data = data
        self.published = published
        self.oneTime = oneTime
        self.fallbacks = fallbacks
    }

    package static var kind: UInt8 { 46 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.string(name)
        writer.blob(data)
        writer.blob(published)
        writer.keys(oneTime)
        writer.keys(fallbacks)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        name = try reader.string()
        data = Array(try reader.blob())
        published = Array(try reader.blob())
        oneTime = try reader.keys()
        fallbacks = try reader.keys()
    }

    package var bytesRecorded: Int {
        (oneTime + fallbacks).reduce(data.count + published.count + Command.entryOverheadBytes) {
            $0 + $1.content.count + $1.name.utf8.count
        }
    }

    package var scopes: [ByteString] {
        MembershipRow.scopes(ofDevicesOf: userID) + [ClaimKeys.scope(of: userID)]
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let before = try decider.rows.dehydratedDevice(of: userID)?.deviceID
            let isFree = try !decider.rows.loggedInDevices(userID).contains {
                $0.deviceID.isUnicodeEquivalent(to: deviceID)
            }
            guard isFree, try !decider.rows.isCrossSigningKey(deviceID, of: userID) else {
                return .rejected(
                    .invalidParam(
                        "This device ID is already in use by another device or a cross-signing key"
                    )
                )
            }
            guard Set((oneTime + fallbacks).map(\.algorithm)).count <= UploadKeys.algorithmsMax
            else {
                return .rejected(.tooManyAlgorithms)
            }
            var facts: [Fact] = []
            if let before {
                facts.append(.devicesRemoved(DevicesRemoved(userID: userID, deviceIDs: [before])))
            }
            let set = DehydratedDeviceSet(
                userID: userID,
                deviceID: deviceID,
                createdAt: context.now,
                sealedName: decider.encrypt(Array(name.utf8), .device(userID, deviceID), key),
                sealedData: decider.encrypt(data, .dehydratedDevice(userID), key)
            )
            let uploaded = DeviceKeysUploaded(
                userID: userID,
                deviceID: deviceID,
                published: published,
                oneTime: oneTime,
                fallbacks: fallbacks,
                forgotten: []
            )
            facts += [.dehydratedDeviceSet(set), .deviceKeysUploaded(uploaded)]
            facts += try decider.broadcastDeviceList(of: userID)
            return .append(facts, .device(deviceID))
        }
    }
}

/// A fact that records an account's new dehydrated device.
package struct DehydratedDeviceSet: FactPayload {
    package static var kind: UInt8 { 59 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var deviceID: DeviceID
    package var createdAt: WallTime
    package var sealedName: [UInt8]
    package var sealedData: [UInt8]

    package init(
        userID: UserID,
        deviceID: DeviceID,
        createdAt: WallTime,
        sealedName: [UInt8],
        sealedData: [UInt8]
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.createdAt = createdAt
        self.sealedName = sealedName
        self.sealedData = sealedData
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.varint(createdAt)
        writer.blob(sealedName)
        writer.blob(sealedData)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        createdAt = try reader.wallTime()
        sealedName = Array(try reader.blob())
        sealedData = Array(try reader.blob())
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let row = DehydratedDeviceRow(deviceID: deviceID, sealedData: sealedData)
        rows.put(rows.keys.dehydratedDevice(userID), row)
        let device = DeviceRow(tokenMAC: [], createdAt: createdAt, sealedName: sealedName)
        rows.put(rows.keys.device(userID, deviceID), device)
        rows.notify(.user(userID: userID, .devices))
    }
}
