/// The progress of the download of uploaded files that follows a restore.
package struct RestoringFiles: Codable, Sendable {
    package let remainingFiles: Int64
    package let remainingBytes: Int64
    /// An estimate, or nil while no files arrive.
    package let remainingSeconds: Int64?
    package let error: String?

    package init(
        remainingFiles: Int64,
        remainingBytes: Int64,
        remainingSeconds: Int64?,
        error: String?
    ) {
        (self.remainingFiles, self.remainingBytes) = (remainingFiles, remainingBytes)
        (self.remainingSeconds, self.error) = (remainingSeconds, error)
    }
}

/// The arguments of `backup.fetch-files`. An empty list of sources cancels the download.
package struct FetchFilesRequest: Codable, Sendable {
    /// A backup target. `access` is a secret rclone configuration, and is empty for a directory.
    package struct Source: Codable, Hashable, Sendable {
        package let target: String
        package let access: String

        package init(target: String, access: String) {
            (self.target, self.access) = (target, access)
        }
    }

    package let sources: [Source]
    /// The time as of which the sources are read, in milliseconds since the Unix epoch.
    package let asOf: Int64?

    package init(sources: [Source], asOf: Int64? = nil) {
        (self.sources, self.asOf) = (sources, asOf)
    }
}

/// The result of `backup.fetch-files`.
package struct FetchFilesResponse: Codable, Sendable {
    package let downloading: Bool

    package init(downloading: Bool) { self.downloading = downloading }
}
