/// The cause of a failed rclone command. rclone reports most causes only as text.
package enum RcloneFailure: Sendable {
    /// The file or directory does not exist.
    case missing
    /// A `crypt` remote cannot decrypt the file.
    case corrupt
    /// The store does not accept the credentials, or cannot prove its own identity.
    case refused
    /// Another error that a retry cannot resolve.
    case permanent
    /// The size of the file changed during the transfer.
    case changed
    /// Any other error, such as a broken connection or an overloaded server.
    case transient

    private static let phrases: [(cause: RcloneFailure, phrases: [String])] = [
        (.missing, ["nosuchkey:", "nosuchbucket:", "not a regular file", "is a directory not"]),
        (.corrupt, ["decrypted block", "bad magic string", "too short to be", "truncated block"]),
        (
            .refused,
            [
                "unauthorized", "forbidden", "code: 401", "code: 403", "accessdenied",
                "invalidaccesskeyid", "signaturedoesnotmatch", "expiredtoken", "invalidtoken",
                "nocredentialproviders", "invalid_grant", "unable to authenticate", "private key",
                "ssh-agent", "knownhosts", "known_hosts", "x509:", "revealing password",
                "permission denied",
            ]
        ),
        (
            .permanent,
            ["no space left", "didn't find", "config item", "is a file not", "in glacier"]
        ),
        (.changed, ["sizes differ"]),
    ]

    /// Classifies the HTTP status and the error text of a response from rclone.
    package init(status: Int, message: String) {
        let text = message.lowercased()
        self =
            status == 404
            ? .missing
            : Self.phrases.first { $0.phrases.contains { text.contains($0) } }?.cause ?? .transient
    }
}
