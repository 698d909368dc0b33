package import Primitives

extension RemoveMedia {
    package static let countMax = 500

    package var scopes: [ByteString] { [AwaitMedia.scope(of: userID)] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let decision = decider.fenceDecision(checkedAt: checkedAt, context) { return decision }
        let known = try mediaIDs.filter { try decider.rows.media($0)?.userID == userID }
        guard !known.isEmpty else { return .rejected(.noMedia) }
        return .append([.mediaRemoved(MediaRemoved(userID: userID, mediaIDs: known))], .done)
    }
}

extension QuarantineMedia {
    package var scopes: [ByteString] { ["media \(mediaID)"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard case .stored? = try decider.rows.media(mediaID)?.content else {
            return .rejected(.noMedia)
        }
        let fact = MediaQuarantined(mediaID: mediaID, isQuarantined: isQuarantined)
        return .append([.mediaQuarantined(fact)], .done)
    }
}
