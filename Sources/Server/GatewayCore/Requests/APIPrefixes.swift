/// The path prefixes under which endpoints are served.
package enum APIPrefixes {
    /// Endpoints of r0 moved to v3 as they were; clients of both exist.
    package static let releases = ["/_matrix/client/r0", "/_matrix/client/v3"]
    /// Endpoints that came later.
    package static let first = ["/_matrix/client/v1"]
    /// Where files are uploaded, and were downloaded before v1.11.
    package static let mediaReleases = ["/_matrix/media/r0", "/_matrix/media/v3"]
    /// Where files are downloaded. Some clients know the old paths only.
    package static let mediaReading = ["/_matrix/client/v1/media"] + mediaReleases
}
