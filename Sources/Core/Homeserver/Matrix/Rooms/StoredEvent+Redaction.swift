package import MatrixModel
import Primitives

/// The redaction of a stored event.
extension StoredEvent {
    /// Returns the redacted form of the event: its envelope and the unencrypted content keys that
    /// the room version preserves.
    ///
    /// - Parameter reason: The ID of the redaction event.
    package func redacted(by reason: EventID, in version: RoomVersion) -> StoredEvent {
        var event = self
        // The unencrypted content was parsed when the event was accepted. If it cannot be parsed
        // now, it is discarded.
        event.clear =
            (try? version.redactedContent(type: type.raw, content: clear))
            ?? ContentParts.emptyObject
        event.senderSealed = []
        event.subjectSealed = []
        event.relation = nil
        event.redactedBy = reason
        return event
    }
}
