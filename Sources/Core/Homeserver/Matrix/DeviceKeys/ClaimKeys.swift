import MatrixModel
package import Primitives
package import Projections

extension ClaimKeys {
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
