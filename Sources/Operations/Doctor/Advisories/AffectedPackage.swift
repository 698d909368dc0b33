import AdminProtocol
import MatrixModel

/// An entry of the `affected` list of an OSV record: a package and its vulnerable versions.
///
/// - SeeAlso: <https://ossf.github.io/osv-schema/#evaluation>
struct AffectedPackage {
    /// Whether a version is vulnerable.
    enum Result: Equatable {
        case affected(fixedIn: String?)
        case unaffected
        case unknown(String)
    }

    /// The names of the package, in the form of `PackageName`.
    let names: [String]
    /// Whether the entry names a package of any ecosystem, even one that `names` cannot express.
    let identifiesPackage: Bool
    private let versions: [String]
    private let ranges: [JSONValue]

    init(_ entry: JSONValue) {
        versions = entry["versions"]?.elements?.compactMap(\.string) ?? []
        ranges = entry["ranges"]?.elements ?? []
        let package = entry["package"]
        var repositories = ranges.compactMap { $0["repo"]?.string }
        if let name = package?["name"]?.string,
            ["swifturl", "swift", "git"].contains(package?["ecosystem"]?.string?.lowercased())
        {
            repositories.append(name)
        }
        names =
            repositories.map(PackageName.of(repository:))
            + [package?["purl"]?.string.flatMap(PackageName.of(purl:))].compactMap { $0 }
        identifiesPackage =
            !names.isEmpty || package?["purl"]?.string != nil
            || (package?["ecosystem"]?.string != nil && package?["name"]?.string != nil)
    }

    func evaluate(_ version: String) -> Result {
        let parsed = SemanticVersion(version)
        // Commit ranges repeat the version ranges of the same entry, if it has any.
        let ordered = ranges.filter { $0["type"]?.string != "GIT" }
        let results = ordered.map { Self.evaluate(parsed, in: $0) }
        for case .affected(let fixed) in results { return .affected(fixedIn: fixed) }
        if versions.contains(where: { $0 == version || parsed != nil && .init($0) == parsed }) {
            return .affected(fixedIn: nil)
        }
        if let unknown = results.first(where: { $0 != .unaffected }) { return unknown }
        guard ordered.isEmpty else { return .unaffected }
        guard ranges.isEmpty else { return .unknown("the advisory gives only a range of commits") }
        guard !versions.isEmpty else { return .unknown("the advisory lists no versions") }
        return parsed == nil ? Self.notARelease : .unaffected
    }

    private static let notARelease = Result.unknown("the component's version is not a release")

    /// The kinds of event, in the order in which they apply to the same version.
    private enum Event: Comparable {
        case fixed, introduced, lastAffected, limit

        init?(_ name: String) {
            switch name {
            case "fixed": self = .fixed
            case "introduced": self = .introduced
            case "last_affected": self = .lastAffected
            case "limit": self = .limit
            default: return nil
            }
        }
    }

    private static func evaluate(_ version: SemanticVersion?, in range: JSONValue) -> Result {
        guard let version else { return notARelease }
        let malformed = Result.unknown("a version range of the advisory cannot be interpreted")
        guard ["SEMVER", "ECOSYSTEM"].contains(range["type"]?.string) else { return malformed }
        var events: [(at: SemanticVersion, kind: Event, text: String)] = []
        var isUnlimited = false
        for member in (range["events"]?.elements ?? []).flatMap({ $0.members ?? [] }) {
            guard let kind = Event(member.key), let text = member.value.string,
                text.utf8.count <= 256
            else {
                return malformed
            }
            if kind == .limit, text == "*" {
                isUnlimited = true
                continue
            }
            // The version "0" precedes all others, including prereleases.
            guard let at = SemanticVersion(text == "0" ? "0.0.0-0" : text) else { return malformed }
            events.append((at, kind, text))
        }
        guard events.contains(where: { $0.kind == .introduced }) else { return malformed }
        events.sort { ($0.at, $0.kind) < ($1.at, $1.kind) }
        let limit = isUnlimited ? nil : events.last { $0.kind == .limit }
        let latest = events.last { event in
            event.kind != .limit
                && (event.kind == .lastAffected ? event.at < version : event.at <= version)
        }
        guard latest?.kind == .introduced, limit.map({ version < $0.at }) ?? true else {
            return .unaffected
        }
        return .affected(fixedIn: events.first { $0.kind == .fixed && $0.at > version }?.text)
    }
}

/// The spelling of package names in which an SBOM and an advisory are compared, such as
/// `github.com/apple/swift-nio`.
enum PackageName {
    /// Returns nil for a type of package URL that Warbler's SBOM does not use.
    static func of(purl: String) -> String? {
        let path = purl.prefix { !"@?#".contains($0) }
        for (type, host) in [("swift", ""), ("github", "github.com/"), ("generic", "generic/")]
        where path.hasPrefix("pkg:\(type)/") {
            return of(repository: host + path.dropFirst("pkg:\(type)/".count))
        }
        return nil
    }

    static func of(repository: String) -> String {
        var name = repository.lowercased()[...]
        if let scheme = name.firstRange(of: "://") { name = name[scheme.upperBound...] }
        for suffix in ["/", ".git"] where name.hasSuffix(suffix) { name.removeLast(suffix.count) }
        // Swift's repositories have moved, and advisories use either owner.
        return String(name.replacing("github.com/swiftlang/", with: "github.com/apple/"))
    }
}
