package import AdminProtocol

/// One check of `warbler doctor`: a pure function of a `DoctorSnapshot`, and its texts.
package struct DoctorCheck: Sendable {
    /// The stable name of the check, on which monitoring systems may depend.
    package let id: String
    package let severity: DoctorResponse.Severity
    /// A statement that is true if the check passes.
    package let title: String
    package let fix: String
    /// Returns the evidence of a problem, or nil if there is none. Throws `NotRun`.
    ///
    /// Every holder of `cluster.read` sees the evidence, so it must not contain a secret, the name
    /// of an account or a room, or a client address. The snapshot names administrators only to
    /// a caller with `access.read`.
    let evidence: @Sendable (DoctorSnapshot) throws -> String?

    init(
        _ id: String,
        _ severity: DoctorResponse.Severity,
        _ title: String,
        fix: String,
        evidence: @escaping @Sendable (DoctorSnapshot) throws -> String?
    ) {
        (self.id, self.severity, self.title) = (id, severity, title)
        (self.fix, self.evidence) = (fix, evidence)
    }

    /// All checks, in the order of the report.
    package static let all = [node, host, keys, tls, authentication, replication, backups]
        .flatMap { $0 }

    /// The IDs of all checks.
    package static var ids: [String] { all.map(\.id) }

    /// Runs all checks.
    package static func report(on snapshot: DoctorSnapshot) -> DoctorResponse {
        var findings: [DoctorResponse.Finding] = []
        var skipped: [DoctorResponse.Skipped] = []
        var notApplicable: [DoctorResponse.Skipped] = []
        var passed: [DoctorResponse.Passed] = []
        for check in all {
            let (id, title) = (check.id, check.title)
            do {
                guard let evidence = try check.evidence(snapshot) else {
                    passed.append(.init(id: id, title: title))
                    continue
                }
                findings.append(
                    .init(
                        id: id,
                        title: title,
                        severity: check.severity,
                        evidence: evidence,
                        fix: check.fix
                    )
                )
            } catch NotRun.notApplicable(let reason) {
                notApplicable.append(.init(id: id, title: title, reason: reason))
            } catch {
                skipped.append(.init(id: id, title: title, reason: "\(error)"))
            }
        }
        return DoctorResponse(
            node: (try? snapshot.cluster.get())?.ownName,
            findings: findings.filter { $0.severity == .critical }
                + findings.filter { $0.severity != .critical },
            skipped: skipped,
            notApplicable: notApplicable,
            passed: passed
        )
    }
}

/// The reason why a check has no result.
package enum NotRun: Error, Sendable, CustomStringConvertible {
    /// The input of the check could not be collected.
    case skipped(String)
    /// The check concerns a feature that is not in use.
    case notApplicable(String)

    package var description: String {
        switch self {
        case .skipped(let reason), .notApplicable(let reason): reason
        }
    }
}

extension [String] {
    /// The sentences as one text, or nil if there are none.
    var asEvidence: String? { isEmpty ? nil : joined(separator: " ") }

    /// Returns the sentence "`label`: A, B.", or nil if the list is empty.
    func listed(as label: String) -> String? {
        isEmpty ? nil : "\(label): \(joined(separator: ", "))."
    }
}
