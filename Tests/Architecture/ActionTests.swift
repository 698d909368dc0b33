import Foundation
import Testing

/// Tests that no route is added without an action, and that every route passes admission.
@Suite("Actions")
struct ActionTests {
    /// The groups whose modules can register routes.
    private static let groups = ["Network", "Chat", "Login", "Operations", "Programs"]

    @Test("No route is added without its action")
    func routes() throws {
        let files = Self.groups.flatMap(SourceTree.sourceFiles)
        let third = try SourceTree.words(#"[rR]outer\.add\([^,]+,[^,]+,\s*(\w+:?)"#, in: files)
        #expect(third == ["for:"])
    }

    /// The files that may register a route themselves. None of their routes takes a credential.
    private static let routesWithoutAdmission: Set = [
        // These routes must respond before the gateway exists.
        "Operations/Monitoring/Health/Probes.swift", "Programs/warblerd/HTTPFrontend.swift",
        "Operations/Console/Framework/ConsoleServer+Startup.swift",
        // This route exists only with `--bench`.
        "Programs/warblerd/Benchmark/AppendRoute.swift",
    ]

    private func files(under directories: [String], matching pattern: String) throws -> Set<String>
    {
        let files = directories.flatMap(SourceTree.sourceFiles).filter {
            !$0.hasPrefix("Network/HTTPService/")
        }
        return Set(try files.filter { try !SourceTree.words("(\(pattern))", in: [$0]).isEmpty })
    }

    @Test("No route bypasses admission")
    func admission() throws {
        // Any other file may name `HTTPRoute` only to pass a router on to an `EndpointTable`.
        let pattern =
            #"(?<!Router<)\bHTTPRoute\b|[rR]outer\.add\(|\.add\(\s*\.(get|put|post|delete)\b"#
        let admitting = [
            "Chat/GatewayCore/Admission/Gateway+Routes.swift",
            "Chat/GatewayCore/Access/Router+Actions.swift",
        ]
        let found = try files(under: Self.groups, matching: pattern)
        #expect(found == Self.routesWithoutAdmission.union(admitting))
        let credentials = try files(
            under: Self.groups,
            matching: #"bearerToken|cookie\(|"authorization""#
        )
        #expect(credentials.isDisjoint(with: Self.routesWithoutAdmission))
    }

    @Test("The gateway derives no policy from the text of a path")
    func paths() throws {
        let pattern =
            #"\b(path|template)(\.(hasPrefix|hasSuffix|contains)| [=!]= )|switch \S*\b(path|template)\b"#
        let found = try files(under: ["Chat/GatewayCore"], matching: pattern)
        #expect(found.isEmpty)
    }
}
