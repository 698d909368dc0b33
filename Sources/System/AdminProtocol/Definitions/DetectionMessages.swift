/// A suspected attack, in the result of `detection.list`.
package struct DetectionSummary: Codable, Sendable {
    /// Whether the attack continues, has ended or was dismissed by an administrator.
    package enum State: String, AdminChoice { case open, ended, dismissed }

    package var id: String
    /// The name of a `DetectionKind`, such as `password_guessing`.
    package var kind: String
    package var state: State
    package var detectedAt: Int64
    /// The time at which the detection ends or ended. Further evidence postpones it.
    package var endsAt: Int64
    /// The affected account, or nil if the attack has no single account.
    package var userID: String?
    /// The network of the attack, or nil if no single network is responsible.
    package var network: String?
    /// The response that the server applied: `alert`, `throttle`, `sign_out` or `lock`.
    package var response: String
    /// English sentences that state what was observed and what was expected.
    package var evidence: String

    package init(
        id: String,
        kind: String,
        state: State,
        detectedAt: Int64,
        endsAt: Int64,
        userID: String?,
        network: String?,
        response: String,
        evidence: String
    ) {
        (self.id, self.kind, self.state) = (id, kind, state)
        (self.detectedAt, self.endsAt) = (detectedAt, endsAt)
        (self.userID, self.network) = (userID, network)
        (self.response, self.evidence) = (response, evidence)
    }
}

/// The arguments of `detection.list`.
package struct DetectionListRequest: Codable, Sendable {
    /// Whether to include the detections that have ended or were dismissed.
    package let all: Bool
    package init(all: Bool = false) { self.all = all }
}

/// The result of `detection.list`, newest first. It has at most 1,000 entries.
package struct DetectionListResponse: Codable, Sendable {
    package let detections: [DetectionSummary]
    package init(detections: [DetectionSummary]) { self.detections = detections }
}
