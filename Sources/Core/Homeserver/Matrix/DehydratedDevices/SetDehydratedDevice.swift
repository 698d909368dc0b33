import MatrixModel
package import Primitives

extension SetDehydratedDevice {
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

extension DehydratedDeviceSet {
    package var restoreRule: RestoreRule { .undo }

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
