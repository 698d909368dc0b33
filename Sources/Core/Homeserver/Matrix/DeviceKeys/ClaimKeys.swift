package import MatrixModel
package import Primitives
package import Projections

/// A command that claims one one-time key from each of the given devices of a user.
///
/// Each one-time key is returned only once. If a device has none left, its fallback key is
/// returned.
package struct ClaimKeys: CommandPayload {
    /// A request for one key of a device.
    package struct DeviceKeyRequest: Hashable, Sendable {
        package var deviceID: DeviceID
        package var algorithm: ByteString
        package init(deviceID: DeviceID, algorithm: ByteString) {
            self.deviceID = deviceID
            self.algorithm = algorithm
        }
    }

    package var userID: UserID
    /// The requested keys, at most one for each device.
    package var requests: [DeviceKeyRequest]
    /// The user who claims the keys.
    package var claimant: UserID?
    /// Whether the claimant receives only fallback keys, so that the one-time keys remain for other
    /// users.
    package var isFallbackOnly = false
    package init(userID: UserID, requests: [DeviceKeyRequest], claimant: UserID? = nil) {
        self.userID = userID
        self.requests = requests
        self.claimant = claimant
    }

    package static var kind: UInt8 { 35 }
    package static var version: UInt8 { 3 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(requests.count)
        for request in requests {
            writer.string(request.deviceID)
            writer.string(request.algorithm)
        }
        writer.optional(claimant)
        writer.bool(isFallbackOnly)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        requests = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            DeviceKeyRequest(deviceID: try reader.string(), algorithm: try reader.string())
        }
        claimant = try reader.optionalString()
        isFallbackOnly = try reader.bool()
    }

    static func scope(of user: UserID) -> ByteString { "\(user)\u{0}keys" }
    package var scopes: [ByteString] {
        #if PLANTED_BUGS
        if PlantedBug.oneTimeKeyClaimedTwice.isActive { return [] }
        #endif
        return [Self.scope(of: userID)]
    }

    package var account: ByteString? { claimant.map { ByteString($0) } }

    /// Claims the keys. The result is JSON of the form `{device: {name: key}}`.
    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let (claims, keys) = try select(from: decider.rows)
        guard !claims.isEmpty else { return .repeated(.text(keys), after: .zero) }
        return .append([.keysClaimed(KeysClaimed(userID: userID, claims: claims))], .text(keys))
    }

    /// Returns the result with only fallback keys. They can be used repeatedly, so any replica may
    /// return them.
    package func fallbackKeys(in rows: StateReader) throws -> String {
        var command = self
        command.isFallbackOnly = true
        return try command.select(from: rows).keys
    }

    private func select(
        from rows: StateReader
    ) throws -> (claims: [KeysClaimed.Claim], keys: String) {
        var claims: [KeysClaimed.Claim] = []
        var response = JSONWriter(reserving: 512 * requests.count)
        response.beginObject()
        for request in requests {
            guard let (claim, key) = try claim(request, in: rows) else { continue }
            if let claim { claims.append(claim) }
            response.key(request.deviceID)
            response.beginObject()
            response.key(key.name)
            response.raw(key.content)
            response.endObject()
        }
        response.endObject()
        return (claims, String(decoding: response.finish(), as: UTF8.self))
    }

    /// Returns the key for a request and the claim to record. The claim is nil for a fallback key
    /// that is already marked as used.
    private func claim(
        _ request: DeviceKeyRequest,
        in rows: StateReader
    ) throws -> (KeysClaimed.Claim?, NamedKey)? {
        if !isFallbackOnly,
            let next = try rows.nextOneTimeKey(userID, request.deviceID, request.algorithm)
        {
            let claim = KeysClaimed.Claim(
                deviceID: request.deviceID,
                algorithm: request.algorithm,
                position: next.position
            )
            return (claim, next.key)
        }
        let fallbacks = try rows.deviceKeys(userID, request.deviceID)?.fallbacks ?? []
        guard let key = fallbacks.first(where: { $0.algorithm == request.algorithm }) else {
            return nil
        }
        let counts = try rows.deviceCounts(userID, request.deviceID)
        guard counts.unusedFallbacks.contains(request.algorithm) else { return (nil, key) }
        let claim = KeysClaimed.Claim(
            deviceID: request.deviceID,
            algorithm: request.algorithm,
            position: .zero
        )
        return (claim, key)
    }
}
