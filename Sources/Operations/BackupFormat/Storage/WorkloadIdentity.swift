/// A cloud platform's way to give a machine or a pod temporary credentials.
enum WorkloadIdentity {
    case aws, azure, google

    /// The hosts that issue credentials. They identify the caller, so a proxy cannot call them.
    static let metadataHosts = [
        "169.254.169.254", "169.254.170.2", "169.254.170.23", "fd00:ec2::254", "fd00:ec2::23",
        "metadata.google.internal",
    ]

    /// Returns nil unless a remote takes its credentials from the platform.
    init?(of remote: RemoteSettings.Remote) {
        func isSet(_ key: String) -> Bool {
            ["true", "t", "1"].contains(remote[key]?.lowercased())
        }
        let googleKeys = ["service_account_file", "service_account_credentials", "token"]
        switch RemoteType.name(of: remote) {
        case "s3" where isSet("env_auth"): self = .aws
        case "azureblob", "azurefiles":
            guard isSet("env_auth") || isSet("use_msi") else { return nil }
            self = .azure
        case "gcs", "googlecloudstorage":
            guard googleKeys.allSatisfy({ remote[$0] == nil }) else { return nil }
            self = .google
        default: return nil
        }
    }

    /// The variables of the node's environment that rclone receives.
    var variables: [String] {
        switch self {
        case .aws:
            [
                "AWS_ROLE_ARN", "AWS_ROLE_SESSION_NAME", "AWS_WEB_IDENTITY_TOKEN_FILE",
                "AWS_REGION",
                "AWS_DEFAULT_REGION", "AWS_STS_REGIONAL_ENDPOINTS", "AWS_EC2_METADATA_DISABLED",
                "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            ]
        case .azure:
            [
                "AZURE_TENANT_ID", "AZURE_CLIENT_ID", "AZURE_FEDERATED_TOKEN_FILE",
                "AZURE_AUTHORITY_HOST", "IDENTITY_ENDPOINT", "IDENTITY_HEADER",
            ]
        case .google: ["GOOGLE_APPLICATION_CREDENTIALS", "GCE_METADATA_HOST"]
        }
    }
}

extension RemoteSettings {
    /// The names of the environment variables that the workload identities of the remotes need.
    package var identityVariables: [String] {
        Set(remotes.compactMap(WorkloadIdentity.init(of:)).flatMap(\.variables)).sorted()
    }

    /// Whether every remote that is not a layer takes its credentials from the platform.
    var usesOnlyIdentities: Bool {
        remotes.allSatisfy {
            WorkloadIdentity(of: $0) != nil || $0["remote"] != nil || $0["upstreams"] != nil
        }
    }
}
