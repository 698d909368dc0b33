import AdminProtocol
import Doctor
import MatrixModel
import Testing

@Suite("Advisory check")
struct AdvisoryCheckTests {
    private static let nio = #"{"ecosystem": "SwiftURL", "name": "github.com/apple/swift-nio"}"#
    private static let always = #"[{"type": "SEMVER", "events": [{"introduced": "0"}]}]"#

    private func report(_ advisories: String, version: String = "2.10.0") throws -> DoctorResponse {
        let sbom = """
            {"bomFormat": "CycloneDX", "components": [
              {"name": "swift-nio", "version": "\(version)",
               "purl": "pkg:swift/github.com/apple/swift-nio@\(version)"},
              {"name": "swift-runtime", "version": "6.3", "purl": "pkg:github/swiftlang/swift@6.3"},
              {"name": "libz.so.1"}, {"type": "application", "name": "warblerd"}],
             "metadata": {"component":
              {"name": "Warbler", "version": "0.9.0", "purl": "pkg:generic/warbler@0.9.0"}}}
            """
        return try AdvisoryCheck(sbom: JSONValue(adminText: sbom))
            .report(on: JSONValue(adminText: advisories))
    }

    private func record(_ fields: String, package: String = nio, extra: String = "") -> String {
        #"{"id": "A-1", \#(extra) "affected": [{"package": \#(package), \#(fields)}]}"#
    }

    @Test(
        "A version range is evaluated as the OSV schema specifies",
        arguments: [
            ("introduced 0 fixed 2.10.1", "2.10.0", .critical),
            ("introduced 0 fixed 2.10.0", "2.10.0", .ok),
            ("introduced 0 fixed 2.9.0", "2.10.0", .ok),
            ("introduced 2.10.0", "2.10.0", .critical),
            ("introduced 2.10.1", "2.10.0", .ok),
            ("introduced 2.10.0 last_affected 2.10.0", "2.10.0", .critical),
            ("introduced 0 last_affected 2.9.9", "2.10.0", .ok),
            ("fixed 3.0.0 introduced 2.10.0 fixed 2.10.0 introduced 1.0.0", "2.10.0", .critical),
            ("introduced 1.0.0 fixed 2.0.0 introduced 3.0.0", "2.10.0", .ok),
            ("introduced 0 limit 2.10.0", "2.10.0", .ok),
            ("introduced 0 limit 2.10.0 limit *", "2.10.0", .critical),
            ("introduced 0 fixed 2.0.0", "2.0.0-rc.1", .critical),
            ("introduced 0 fixed 2.0.0-rc.10", "2.0.0-rc.9", .critical),
            ("introduced 0 fixed 2.0.0-1", "2.0.0-alpha", .ok),
            ("introduced 0 fixed v2.10", "2.10.0+build", .ok),
            ("introduced 0 fixed soon", "2.10.0", .unknown),
            ("fixed 3.0.0", "2.10.0", .unknown),
            ("introduced 0 fixed 3.0.0", "817ab07", .unknown),
            ("introduced 0 fixed 3.0.0", "8170007", .unknown),
        ] as [(String, String, DoctorResponse.Status)]
    )
    func ranges(events: String, version: String, expected: DoctorResponse.Status) throws {
        let words = events.split(separator: " ")
        let list = stride(from: 0, to: words.count, by: 2)
            .map { #"{"\#(words[$0])": "\#(words[$0 + 1])"}"# }.joined(separator: ",")
        for type in ["SEMVER", "ECOSYSTEM"] {
            let advisory = record(#""ranges": [{"type": "\#(type)", "events": [\#(list)]}]"#)
            #expect(try report(advisory, version: version).status == expected)
        }
    }

    @Test(
        "A package is matched by its URL or by its ecosystem and name",
        arguments: [
            (#"{"purl": "pkg:swift/github.com/Apple/swift-nio"}"#, true),
            (#"{"ecosystem": "SwiftURL", "name": "https://github.com/apple/swift-nio.git"}"#, true),
            (#"{"ecosystem": "SwiftURL", "name": "swift-nio"}"#, true),
            (#"{"ecosystem": "GIT", "name": "https://github.com/apple/swift"}"#, true),
            (#"{"ecosystem": "swift", "name": "github.com/apple/swift-nio"}"#, true),
            (#"{"purl": "pkg:generic/warbler"}"#, true),
            (#"{"ecosystem": "SwiftURL", "name": "github.com/apple/swift-nio-ssl"}"#, false),
            (#"{"ecosystem": "npm", "name": "swift-nio", "purl": "pkg:npm/swift-nio"}"#, false),
        ]
    )
    func names(package: String, matches: Bool) throws {
        let result = try report(record(#""ranges": \#(Self.always)"#, package: package))
        #expect(result.status == (matches ? .critical : .ok))
    }

    @Test("A listed version is affected, and a range of commits cannot be evaluated")
    func versionsAndCommits() throws {
        #expect(try report(record(#""versions": ["v2.10.0"]"#)).status == .critical)
        #expect(try report(record(#""versions": ["2.1.0"]"#)).status == .ok)
        #expect(try report(record(#""versions": []"#)).status == .unknown)
        let commits = #""ranges": [{"type": "GIT", "repo": "https://github.com/apple/swift-nio"}]"#
        #expect(
            try report(record(commits, package: "null")).skipped.map(\.reason) == [
                "Cannot evaluate swift-nio 2.10.0: the advisory gives only a range of commits."
            ]
        )
        #expect(try report(record(commits + #", "versions": ["2.10.0"]"#)).status == .critical)
        #expect(try report(#"{"id": "A-1"}"#).status == .unknown)
    }

    @Test("An advisory for another ecosystem or without a package does not count as passed")
    func notEvaluated() throws {
        let ranges = #""ranges": \#(Self.always)"#
        let debian = try report(
            record(ranges, package: #"{"ecosystem": "Debian:12", "name": "z"}"#)
        )
        #expect(debian.passed.isEmpty && debian.notApplicable.last?.id == "A-1")
        #expect(try report(record(ranges, package: "null")).status == .unknown)
        #expect(try report(#"{"id": "A-1", "affected": ["swift-nio"]}"#).status == .unknown)
    }

    @Test("The severity follows the advisory, and a withdrawn advisory has no effect")
    func severity() throws {
        let ranges = #""ranges": \#(Self.always)"#
        let low = record(ranges, extra: #""database_specific": {"severity": "LOW"},"#)
        #expect(try report(low).status == .warning)
        let withdrawn = try report(record(ranges, extra: #""withdrawn": "2026-01-01T00:00:00Z","#))
        #expect(withdrawn.status == .ok)
        #expect(withdrawn.notApplicable.map(\.id) == ["libz.so.1", "A-1"])
    }

    @Test("One record, an array and a query result give the same finding")
    func containers() throws {
        let one = record(
            #""ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "2.11.0"}]}]"#
        )
        for text in [one, "[\(one)]", #"{"vulns": [\#(one)]}"#] {
            #expect(
                try report(text).findings.map(\.evidence) == [
                    "swift-nio 2.10.0 is affected. Version 2.11.0 has the fix."
                ]
            )
        }
    }

    @Test(
        "A document that is not a complete OSV or CycloneDX file is rejected",
        arguments: ["{}", "7", "[]", "[[]]", #"{"vulns": [], "next_page_token": "x"}"#]
    )
    func invalid(text: String) {
        #expect(throws: AdvisoryCheck.InvalidDocument.self) { try report(text) }
        #expect(throws: AdvisoryCheck.InvalidDocument.self) {
            try AdvisoryCheck(sbom: JSONValue(adminText: text))
        }
    }
}
