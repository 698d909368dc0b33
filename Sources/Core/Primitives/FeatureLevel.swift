/// The set of formats that the nodes of a cluster may write.
///
/// A cluster has one feature level, which only finalization raises. A format that needs a higher
/// level is neither stored nor sent, so the previous release can still read everything. See
/// `Specs/Formats/README.md`.
package struct FeatureLevel: Sendable, Hashable, Comparable, CustomStringConvertible {
    package var raw: UInt8

    package init(_ raw: UInt8) { self.raw = raw }

    /// The formats of release 0.9.0. No node runs at this level, but old data can record it.
    package static let first = FeatureLevel(1)

    /// The lowest level at which the current release runs: the formats of release 0.10.0. A format
    /// that declares no level belongs to it.
    package static let lowest = FeatureLevel(2)

    /// The highest level of the current release, at which a new cluster starts.
    package static let latest = FeatureLevel(3)

    #if TEST_FEATURE_LEVEL
    /// The level of `Release.next`. It adds one fact and one command.
    package static let test = FeatureLevel(latest.raw + 1)
    #endif

    /// Whether a device records the application service that has logged it in.
    package var bindsServiceLogins: Bool { self >= FeatureLevel(3) }

    /// Whether a cluster that was created at this level can have issued tokens without an installation
    /// mark. Development versions of release 0.10.0 did so at level 2. This condition is permanent.
    package var mayBeginWithUnmarkedTokens: Bool { self <= FeatureLevel(2) }

    /// Whether the writer of a backup at this level responds when a restored server asks for it.
    package var answersBackupInquiries: Bool { self >= FeatureLevel(3) }

    /// Whether the log of a cluster at this level contains its address and security settings.
    package var recordsSettings: Bool { self >= FeatureLevel(3) }

    /// Whether a cluster at this level records the sizes of key backups and closes full inboxes.
    package var recordsAccountUsage: Bool { self >= FeatureLevel(3) }

    /// Whether new content is stored with its references to files. A cluster that was created at a
    /// lower level must also search its earlier content.
    package var indexesFiles: Bool { self >= FeatureLevel(3) }

    /// Whether several commands or outbox messages at this level can share a log entry.
    package var sharesEntries: Bool { self >= FeatureLevel(3) }

    /// Whether one command at this level records the progress of many pushers.
    package var batchesPushProgress: Bool { self >= FeatureLevel(3) }

    /// Whether a request at this level reserves the unique names that it claims.
    package var reservesNames: Bool { self >= FeatureLevel(3) }

    /// Whether the log entry that causes a notice at this level also stores it.
    package var storesNotices: Bool { self >= FeatureLevel(3) }

    /// Whether a cluster at this level stores the terms of directories, and held locks by OIDC.
    package var storesProviderTerms: Bool { self >= FeatureLevel(3) }

    package static func < (left: Self, right: Self) -> Bool { left.raw < right.raw }

    package var description: String { "\(raw)" }
}

/// A version of Warbler and the feature levels at which it can run.
package struct Release: Sendable, Hashable {
    package var version: String
    /// The release's own level and the previous one.
    package var levels: ClosedRange<FeatureLevel>

    /// The release that these sources build.
    package static let current = Release(version: "0.11.0", levels: .lowest ... .latest)

    #if TEST_FEATURE_LEVEL
    /// An imitation of the current release's predecessor. Tests create a cluster with it in order to
    /// run the current release before finalization.
    package static let previous = Release(version: "0.10.0", levels: .lowest ... .lowest)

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
