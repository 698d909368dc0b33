import Encryption
package import MatrixModel
package import Primitives

/// A device that logs in: its token arrives as a MAC, never in the clear. A known device stays what it
/// was and gets a new token; one too many takes the place of the one that was not used for longest.
package struct AddDevice: CommandPayload {
    package var userID: UserID
    package var deviceID: DeviceID
    package var tokenMAC: [UInt8]
    package var displayName: String?
    /// When the gateway last heard of the user's other devices, by their IDs.
    /// It may know nothing of some: those were used when they logged in.
    package var lastSeen: [DeviceID: WallTime]
    /// Where the login comes from, under a name that only the servers know; 0 for nowhere.
    package var network: UInt64
    package init(
        userID: UserID,
        deviceID: DeviceID,
        tokenMAC: [UInt8],
        displayName: String?,
        lastSeen: [DeviceID: WallTime] = [:],
        network: UInt64 = 0
    ) {
        self.userID = userID
        self.deviceID = deviceID
        self.tokenMAC = tokenMAC
        self.displayName = displayName
        self.lastSeen = lastSeen
        self.network = network
    }

    package static var kind: UInt8 { 26 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(deviceID)
        writer.blob(tokenMAC)
        writer.optional(displayName)
        writer.varint(lastSeen.count)
        for (device, time) in lastSeen.sorted(by: { $0.key < $1.key }) {
            writer.string(device)
            writer.varint(time)
        }
        writer.u64(network)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        deviceID = try reader.string()
        tokenMAC = Array(try reader.blob())
        displayName = try reader.optionalString()
        let seen = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            (try reader.string() as DeviceID, try reader.wallTime())
        }
        lastSeen = Dictionary(seen) { $1 }
        network = try reader.u64()
    }

    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let networks = try decider.rows.account(userID)?.networks ?? []
            let dehydrated = try decider.rows.dehydratedDevice(of: userID)?.deviceID
            guard dehydrated?.isUnicodeEquivalent(to: deviceID) != true else {
                return .rejected(
                    .invalidParam("This device ID is already in use by the dehydrated device")
                )
            }
            if let known = try decider.rows.device(userID, deviceID) {
                let same = fact(since: known.createdAt, known.sealedName, after: networks)
                return .append([same], .device(deviceID))
            }
            // Signatures name either by the same words: one could be taken for the other.
            guard try !decider.rows.isCrossSigningKey(deviceID, of: userID) else {
                return .rejected(
                    .invalidParam("This device ID is already in use by a cross-signing key")
                )
            }
            let others = try decider.rows.loggedIn(userID)
            guard !others.contains(where: { $0.deviceID.isUnicodeEquivalent(to: deviceID) }) else {
                return .rejected(
                    .invalidParam(
                        "This device ID is Unicode-equivalent to the ID of an existing device. Choose another ID."
                    )
                )
            }
            let unused = try leastUsed(
                among: others,
                sparing: { try decider.rows.signatures(by: userID, of: userID).map(\.targetID) },
                leaving: decider.limits.devices - 1
            )
            let room = try decider.remove(unused, of: userID)
            let added = fact(in: &decider, key, context, after: networks)
            return .append(room + [added], .device(deviceID))
        }
    }

    /// Who has to go so that no more than `count` stay. Those that their owner vouched for are not among them, nor
    /// can anybody else make many of them: they go where there are ten times as many.
    private func leastUsed(
        among devices: [(deviceID: DeviceID, row: DeviceRow)],
        sparing signed: () throws -> [ByteString],
        leaving count: Int
    ) rethrows -> [DeviceID] {
        guard devices.count > count else { return [] }
        let signed = Set(try signed())
        let oldest = devices.sorted { lastUse(of: $0) < lastUse(of: $1) }.map(\.deviceID)
        let strangers = oldest.filter { !signed.contains(ByteString($0)) }
        let owned = oldest.filter { signed.contains(ByteString($0)) }
        let gone = strangers.prefix(devices.count - count)
        return Array(gone) + owned.prefix(max(0, owned.count - 10 * max(count, 1)))
    }

    private func lastUse(of device: (deviceID: DeviceID, row: DeviceRow)) -> WallTime {
        max(device.row.createdAt, lastSeen[device.deviceID] ?? .zero)
    }

    /// The device as it is recorded, also beside a new account.
    func fact(
        in decider: inout Decider,
        _ key: UserKey,
        _ context: DecisionContext,
        after networks: [UInt64] = []
    ) -> Fact {
        let sealedName = displayName.map {
            decider.seal(Array($0.utf8), .device(userID, deviceID), key)
        }
        return fact(since: context.now, sealedName ?? [], after: networks)
    }

    /// - Parameter networks: that the account logged in from before.
    private func fact(
        since createdAt: WallTime,
        _ sealedName: [UInt8],
        after networks: [UInt64]
    ) -> Fact {
        let here = network == 0 ? [] : [network]
        let all = networks.filter { $0 != network } + here
        return .deviceAdded(
            DeviceAdded(
                userID: userID,
                deviceID: deviceID,
                tokenMAC: tokenMAC,
                createdAt: createdAt,
                sealedName: sealedName,
                networks: all.suffix(AccountRow.networksMax)
            )
        )
    }
}
