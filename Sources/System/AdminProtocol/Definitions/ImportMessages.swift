// swift-format-ignore-file

/// The arguments of `archive.import`. The node reads the archive from `AdminRequest.passedFile`.
package struct ImportRequest: Codable, Sendable {
    /// The imported user who becomes the first owner. A check needs none.
    package let owner: String?
    /// Whether to validate the archive without changing anything.
    package let check: Bool
    /// Whether to omit pushers and email addresses.
    package let rehearsal: Bool
    package init(owner: String?, check: Bool, rehearsal: Bool) {
        (self.owner, self.check, self.rehearsal) = (owner, check, rehearsal)
    }
}

/// An entry of an import's report. See "Notes" in `Specs/Formats/Archive.md`.
package struct ImportNote: Codable, Hashable, Sendable {
    package var effect, reason: String
    package var subject: String?
    package var count: Int64 = 1
    package init(effect: String, reason: String) { (self.effect, self.reason) = (effect, reason) }
}

/// The result of `archive.import`.
package struct ImportResponse: Codable, Sendable {
    /// The number of the archive's records of one kind.
    package struct Records: Codable, Sendable {
        package let kind: String
        package let count: Int64
        package init(kind: String, count: Int64) { (self.kind, self.count) = (kind, count) }
    }
    package let source: String
    /// The estimates of a check.
    package var expectedSeconds, expectedDiskBytes, freeDiskBytes: Int64?
    package let records: [Records]
    /// The total for each effect and reason.
    package var notes: [ImportNote] = []
    package init(source: String, records: [Records]) { (self.source, self.records) = (source, records) }
}
