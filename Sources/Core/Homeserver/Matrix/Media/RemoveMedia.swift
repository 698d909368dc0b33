package import MatrixModel
package import Primitives

/// A command that permanently removes files of one user from all nodes and backups.
package struct RemoveMedia: CommandPayload {
    package static let countMax = 500

    package var userID: UserID
    package var mediaIDs: [String]
    /// The partition's applied index before the legal holds were read, or nil to ignore holds. See
    /// `FenceDeletions`.
    package var checkedAt: LogIndex?

    package init(userID: UserID, mediaIDs: [String], checkedAt: LogIndex? = nil) {
        self.userID = userID
        self.mediaIDs = mediaIDs
        self.checkedAt = checkedAt
    }

    package static var kind: UInt8 { 112 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.strings(mediaIDs)
        writer.bool(checkedAt != nil)
        if let checkedAt { writer.varint(checkedAt.raw) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaIDs = try reader.strings(limit: Self.countMax)
        checkedAt = try reader.bool() ? LogIndex(try reader.varint()) : nil
    }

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

/// A command that quarantines a file or releases it from quarantine.
package struct QuarantineMedia: CommandPayload {
    package var mediaID: String
    package var isQuarantined: Bool
    package init(mediaID: String, isQuarantined: Bool) {
        self.mediaID = mediaID
        self.isQuarantined = isQuarantined
    }

    package static var kind: UInt8 { 113 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(mediaID)
        writer.bool(isQuarantined)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        mediaID = try reader.string()
        isQuarantined = try reader.bool()
    }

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
