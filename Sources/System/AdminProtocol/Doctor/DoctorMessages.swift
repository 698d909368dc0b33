extension DoctorResponse {
    package init(
        node: String?,
        findings: [Finding],
        skipped: [Skipped],
        notApplicable: [Skipped] = [],
        passed: [Passed]
    ) {
        status =
            findings.contains { $0.severity == .critical }
            ? .critical
            : !findings.isEmpty ? .warning : skipped.isEmpty ? .ok : .unknown
        (self.node, self.findings) = (node, findings)
        (self.skipped, self.notApplicable, self.passed) = (skipped, notApplicable, passed)
    }

    /// The highest severity of the findings. Without findings, a skipped check makes it `unknown`.
    package enum Status: String, AdminChoice { case ok, warning, critical, unknown }

    /// The urgency of a finding.
    package enum Severity: String, AdminChoice { case warning, critical }
}
