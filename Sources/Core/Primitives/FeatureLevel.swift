/// The set of formats that the nodes of a cluster may write.
///
/// A cluster has one feature level, which only finalization raises. A format that needs a higher
/// level is neither stored nor sent, so the previous release can still read everything. See
/// `Specs/Formats/README.md`.
package struct FeatureLevel: Sendable, Hashable, Comparable, CustomStringConvertible {
    package var raw: UInt8

    package init(_ raw: UInt8) { self.raw = raw }

    /// The formats of release 0.9.0.
    package static let first = FeatureLevel(1)

    /// The formats of release 0.10.0, which adds the facts and commands of integrations.
    package static let integrations = FeatureLevel(2)

    /// The highest level of the current release.
    package static let latest = integrations

    #if TEST_FEATURE_LEVEL
    /// The level of `Release.next`. It adds one fact and one command.
    package static let test = FeatureLevel(latest.raw + 1)
    #endif

    package static func < (left: Self, right: Self) -> Bool { left.raw < right.raw }

    package var description: String { "\(raw)" }
}

/// A version of Warbler and the feature levels at which it can run.
package struct Release: Sendable, Hashable {
    package var version: String
    /// The release's own level and the previous one.
    package var levels: ClosedRange<FeatureLevel>

    /// The release that these sources build.
    package static let current = Release(version: "0.11.0", levels: .first ... .latest)

    #if TEST_FEATURE_LEVEL
    /// The predecessor of the current release, from which tests upgrade.
    package static let previous = Release(version: "0.9.0", levels: .first ... .first)

    /// An imaginary successor of the current release, to which tests upgrade.
    package static let next = Release(version: "0.11.1-test", levels: .latest ... .test)
    #endif
}

extension ByteWriter {
    /// Writes the lowest and the highest level of a range.
    package mutating func featureLevels(_ levels: ClosedRange<FeatureLevel>) {
        u8(levels.lowerBound.raw)
        u8(levels.upperBound.raw)
    }
}

extension ByteReader {
    package mutating func featureLevels() throws(DecodeError) -> ClosedRange<FeatureLevel> {
        let (lowest, highest) = (FeatureLevel(try u8()), FeatureLevel(try u8()))
        guard lowest <= highest else { throw .invalid("the range of feature levels is empty") }
        return lowest...highest
    }
}
