// swift-format-ignore-file


// The result of `doctor`. Fields are encoded in the order of their declaration.

/// The results of all checks on one node. They never name an account, a room or a client address.
package struct DoctorResponse: Codable, Sendable {
    /// The node that ran the checks, or nil if its name is unknown.
    package let node: String?
    package let status: Status
    /// The checks that failed, critical ones first.
    package let findings: [Finding]
    /// The checks that could not run.
    package let skipped: [Skipped]
    /// The checks of features that are not in use. They do not affect the status.
    package let notApplicable: [Skipped]
    package let passed: [Passed]
    package init(
        node: String?, findings: [Finding], skipped: [Skipped], notApplicable: [Skipped] = [],
        passed: [Passed]
    ) {
        status =
            findings.contains { $0.severity == .critical } ? .critical
            : !findings.isEmpty ? .warning : skipped.isEmpty ? .ok : .unknown
        (self.node, self.findings) = (node, findings)
        (self.skipped, self.notApplicable, self.passed) = (skipped, notApplicable, passed)
    }

    /// The highest severity of the findings. Without findings, a skipped check makes it `unknown`.
    package enum Status: String, AdminChoice { case ok, warning, critical, unknown }

    /// The urgency of a finding.
    package enum Severity: String, AdminChoice { case warning, critical }

    /// A failed check. `title` states what should be true, and `evidence` what was found instead.
    package struct Finding: Codable, Sendable {
        package let id, title: String
        package let severity: Severity
        package let evidence, fix: String
        package init(id: String, title: String, severity: Severity, evidence: String, fix: String) {
            (self.id, self.title, self.severity) = (id, title, severity)
            (self.evidence, self.fix) = (evidence, fix)
        }
    }

    /// A check that did not run.
    package struct Skipped: Codable, Sendable {
        package let id, title, reason: String
        package init(id: String, title: String, reason: String) {
            (self.id, self.title, self.reason) = (id, title, reason)
        }
    }

    /// A check that found no problem.
    package struct Passed: Codable, Sendable {
        package let id, title: String
        package init(id: String, title: String) { (self.id, self.title) = (id, title) }
    }
}
