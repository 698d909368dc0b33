/// A version with the precedence of Semantic Versioning 2.0.0. A leading `v` and missing minor or
/// patch numbers are accepted.
struct SemanticVersion: Comparable {
    private let numbers: [UInt32]
    private let prerelease: [Substring]

    /// Longer numbers are more likely to be an abbreviated commit hash.
    private static let digitsMax = 6

    init?(_ text: String) {
        let withoutBuild = text.dropFirst(text.hasPrefix("v") ? 1 : 0).prefix { $0 != "+" }
        let core = withoutBuild.prefix { $0 != "-" }
        let parts = core.split(separator: ".", omittingEmptySubsequences: false)
        let parsed = parts.compactMap { $0.count <= Self.digitsMax ? UInt32($0) : nil }
        guard parsed.count == parts.count, parts.count <= 3 else { return nil }
        numbers = parsed + repeatElement(0, count: 3 - parsed.count)
        prerelease = withoutBuild.dropFirst(core.count + 1).split(separator: ".")
    }

    static func < (left: Self, right: Self) -> Bool {
        guard left.numbers == right.numbers else {
            return left.numbers.lexicographicallyPrecedes(right.numbers)
        }
        guard !left.prerelease.isEmpty, !right.prerelease.isEmpty else {
            return !left.prerelease.isEmpty
        }
        return left.prerelease.lexicographicallyPrecedes(right.prerelease) { left, right in
            switch (UInt64(left), UInt64(right)) {
            case (let left?, let right?): left < right
            case (nil, nil): left < right
            case (let left, _): left != nil
            }
        }
    }
}
