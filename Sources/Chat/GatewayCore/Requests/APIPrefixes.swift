/// The path prefixes under which endpoints are served.
package enum APIPrefixes {
    /// The r0 endpoints moved to v3 unchanged, and clients use both prefixes.
    package static let releases = ["/_matrix/client/r0", "/_matrix/client/v3"]
    /// The prefix of endpoints that were added after r0.
    package static let first = ["/_matrix/client/v1"]
    /// The prefixes of the pages that users open. The second one is the OAuth issuer.
    package static let pages = ["", "/_matrix/client/unstable/warbler"]
    /// The prefixes for uploads, and for downloads before Matrix v1.11.
    package static let mediaReleases = ["/_matrix/media/r0", "/_matrix/media/v3"]
    /// The prefixes for downloads. Some clients support only the old paths.
    package static let mediaReading = ["/_matrix/client/v1/media"] + mediaReleases
}
