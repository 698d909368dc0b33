package import MatrixModel
package import Primitives

/// Hands out a one-time key of some of a user's devices, each once and to nobody else; where none is left,
/// the fallback key.
package struct ClaimKeys: CommandPayload {
    package struct Wish: Hashable, Sendable {
        package var deviceID: DeviceID
        package var algorithm: ByteString
        package init(deviceID: DeviceID, algorithm: ByteString) {
            self.deviceID = deviceID
            self.algorithm = algorithm
        }
    }

    package var userID: UserID
    /// Each device once.
    package var wishes: [Wish]
    /// The user who claims the keys.
    package var claimant: UserID?
    package init(userID: UserID, wishes: [Wish], claimant: UserID? = nil) {
        self.userID = userID
        self.wishes = wishes
        self.claimant = claimant
    }

    package static var kind: UInt8 { 35 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(wishes.count)
        for wish in wishes {
            writer.string(wish.deviceID)
            writer.string(wish.algorithm)
        }
        writer.optional(claimant)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        wishes = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            Wish(deviceID: try reader.string(), algorithm: try reader.string())
        }
        claimant = try reader.optionalString()
    }

    static func scope(of user: UserID) -> ByteString { "\(user)\u{0}keys" }
    package var scopes: [ByteString] {
        #if PLANTED_BUGS
        if PlantedBug.claimsCross.isActive { return [] }
        #endif
        return [Self.scope(of: userID)]
    }

    /// Answers `{device: {name: key}}`.
    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        var claims: [KeysClaimed.Claim] = []
        var answer = JSONWriter(reserving: 512 * wishes.count)
        answer.beginObject()
        for wish in wishes {
            guard let (claim, key) = try claim(wish, in: decider) else { continue }
            if let claim { claims.append(claim) }
            answer.key(wish.deviceID)
            answer.beginObject()
            answer.key(key.name)
            answer.raw(key.content)
            answer.endObject()
        }
        answer.endObject()
        let text = CommandAnswer.text(String(decoding: answer.finish(), as: UTF8.self))
        guard !claims.isEmpty else { return .repeated(text, after: .zero) }
        return .append([.keysClaimed(KeysClaimed(userID: userID, claims: claims))], text)
    }

    /// The key, and what is to be recorded of it: nothing of a fallback key that somebody has already.
    private func claim(
        _ wish: Wish,
        in decider: Decider
    ) throws -> (KeysClaimed.Claim?, NamedKey)? {
        let rows = decider.rows
        if let next = try rows.nextOneTimeKey(userID, wish.deviceID, wish.algorithm) {
            let claim = KeysClaimed.Claim(
                deviceID: wish.deviceID,
                algorithm: wish.algorithm,
                position: next.position
            )
            return (claim, next.key)
        }
        let fallbacks = try rows.deviceKeys(userID, wish.deviceID)?.fallbacks ?? []
        guard let key = fallbacks.first(where: { $0.algorithm == wish.algorithm }) else {
            return nil
        }
        let tally = try rows.deviceTally(userID, wish.deviceID)
        guard tally.unusedFallbacks.contains(wish.algorithm) else { return (nil, key) }
        let claim = KeysClaimed.Claim(
            deviceID: wish.deviceID,
            algorithm: wish.algorithm,
            position: .zero
        )
        return (claim, key)
    }
}
