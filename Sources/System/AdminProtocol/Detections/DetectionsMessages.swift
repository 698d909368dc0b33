extension DetectionSummary {
    /// Whether the attack continues, has ended or was dismissed by an administrator.
    package enum State: String, AdminChoice { case open, ended, dismissed }
}
