package import AdminProtocol
package import MatrixModel

/// The comparison of a CycloneDX software bill of materials (SBOM) with OSV advisories.
///
/// An advisory names a component by a package URL of the type `swift` or `github`, by a name in the
/// ecosystem `SwiftURL` or `GIT`, or by the repository of a range. Warbler itself is
/// `pkg:generic/warbler`. A finding is a warning if the severity is low, moderate or medium, and
/// otherwise critical.
///
/// The check evaluates `versions` and ranges of the types `SEMVER` and `ECOSYSTEM`. It skips a
/// range of Git commits, and a range for BoringSSL or XKCP, whose versions are commits.
///
/// - SeeAlso: `Specs/Operate/Monitor.md#check-advisories`.
package struct AdvisoryCheck {
    /// A document that has the wrong structure.
    package struct InvalidDocument: Error, CustomStringConvertible {
        package let description: String
    }

    /// A component that has a version and a known kind of package URL.
    private struct Component {
        let name, version, packageName: String
        var title: String { "\(name) \(version)" }

        /// Older Swift advisories name a package without its repository.
        func isNamed(by entry: AffectedPackage) -> Bool {
            entry.names.contains { $0 == packageName || $0 == name }
        }
    }

    private static let componentsMax = 10_000
    private static let advisoriesMax = 100_000
    private static let idBytesMax = 256

    private var components: [Component] = []
    private var uncovered: [String] = []

    package init(sbom: JSONValue) throws(InvalidDocument) {
        guard sbom["bomFormat"]?.string == "CycloneDX", let listed = sbom["components"]?.elements
        else { throw .init(description: "it is not a CycloneDX document with components") }
        guard listed.count <= Self.componentsMax else {
            throw .init(description: "it has more than \(Self.componentsMax) components")
        }
        for item in listed + [sbom["metadata"]?["component"]].compactMap({ $0 }) {
            let name = item["name"]?.string ?? "unnamed"
            if let version = item["version"]?.string,
                let packageName = item["purl"]?.string.flatMap(PackageName.of(purl:))
            {
                components.append(Component(name: name, version: version, packageName: packageName))
            } else if item["type"]?.string != "application" {
                uncovered.append(name)
            }
        }
        guard !components.isEmpty else {
            throw .init(description: "it has no component whose version can be compared")
        }
    }

    /// Returns a finding for each advisory that affects a component. An advisory that may affect
    /// one, but cannot be evaluated, is reported as skipped.
    ///
    /// - Parameter advisories: One OSV record, an array of them, or an object with `vulns`.
    package func report(on advisories: JSONValue) throws(InvalidDocument) -> DoctorResponse {
        let records = advisories.elements ?? advisories["vulns"]?.elements ?? [advisories]
        guard records.count <= Self.advisoriesMax else {
            throw .init(description: "it has more than \(Self.advisoriesMax) advisories")
        }
        // A pipeline produces an empty array if the download has failed.
        guard advisories.elements?.isEmpty != true else {
            throw .init(description: "it contains no advisories")
        }
        guard advisories["next_page_token"] == nil else {
            throw .init(description: "it is only one page of a query result")
        }
        var findings: [DoctorResponse.Finding] = []
        var skipped: [DoctorResponse.Skipped] = []
        var passed: [DoctorResponse.Passed] = []
        var notApplicable = uncovered.map { name in
            DoctorResponse.Skipped(
                id: name,
                title: "No advisory affects \(name)",
                reason: "Not checked: the SBOM has no comparable version. Update these "
                    + "libraries with the operating system."
            )
        }
        for (index, record) in records.enumerated() {
            guard let id = record["id"]?.string, id.utf8.count <= Self.idBytesMax else {
                throw .init(description: "record \(index + 1) has no valid OSV `id`")
            }
            let title = "No component is affected by \(id)"
            guard record["withdrawn"]?.string == nil else {
                notApplicable.append(.init(id: id, title: title, reason: "Withdrawn."))
                continue
            }
            let entries = (record["affected"]?.elements ?? []).map(AffectedPackage.init)
            let (affected, unknown) = evaluate(entries)
            if !affected.isEmpty {
                let rating = record["database_specific"]?["severity"]?.string?.uppercased()
                let summary = record["summary"]?.string.map { ["Summary: \($0.prefix(500))"] }
                findings.append(
                    .init(
                        id: id,
                        title: title,
                        severity: ["LOW", "MODERATE", "MEDIUM"].contains(rating)
                            ? .warning : .critical,
                        evidence: (affected + (summary ?? [])).joined(separator: " "),
                        fix: "Upgrade to a Warbler release that contains the fix. If the advisory "
                            + "does not apply to your server, pass `--ignore \(id)`."
                    )
                )
            } else if let reason = unknown.asEvidence {
                skipped.append(.init(id: id, title: title, reason: reason))
            } else if entries.allSatisfy(\.names.isEmpty) {
                let reason = "Not checked: the advisory is for another ecosystem, such as Debian."
                notApplicable.append(.init(id: id, title: title, reason: reason))
            } else {
                passed.append(.init(id: id, title: title))
            }
        }
        return DoctorResponse(
            node: nil,
            findings: findings.filter { $0.severity == .critical }
                + findings.filter { $0.severity != .critical },
            skipped: skipped,
            notApplicable: notApplicable,
            passed: passed
        )
    }

    /// Returns a sentence for each component that a record affects or may affect.
    private func evaluate(_ entries: [AffectedPackage]) -> (affected: [String], unknown: [String]) {
        var (affected, unknown) = ([String](), [String]())
        if entries.isEmpty || !entries.allSatisfy(\.identifiesPackage) {
            unknown.append("The advisory does not identify the affected packages.")
        }
        for component in components {
            for entry in entries where component.isNamed(by: entry) {
                switch entry.evaluate(component.version) {
                case .affected(let fixed):
                    let fix = fixed.map { " Version \($0) has the fix." } ?? ""
                    affected.append("\(component.title) is affected.\(fix)")
                case .unknown(let reason):
                    unknown.append("Cannot evaluate \(component.title): \(reason).")
                case .unaffected: break
                }
            }
        }
        return (affected, unknown)
    }
}
