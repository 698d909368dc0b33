import Primitives

extension Configuration.Cluster {
    /// The port for connections between nodes, unless an address names another.
    package static let defaultPort: UInt16 = 8_449

    /// Parses an entry of `cluster.seeds`, or returns nil if it is invalid.
    package static func address(ofSeed text: String) -> (host: String, port: UInt16)? {
        guard let (host, port) = HostAndPort.parse(text), HostAndPort.isWellFormed(host) else {
            return nil
        }
        return (host, port ?? defaultPort)
    }

    /// The minimum length of the join secret in bytes. A machine that impersonates a seed receives a
    /// MAC of the secret and can test guesses offline, so the secret must be a random key.
    static let joinSecretBytesMin = 32
}

extension ConfigurationLoader {
    /// Checks that the settings for unattended bootstrap are complete, and reads the join secret.
    mutating func checkSeeds() {
        let cluster = configuration.cluster
        guard !cluster.seeds.isEmpty else {
            guard cluster.advertiseAddress != nil || cluster.joinSecretFile != nil else { return }
            return addError(
                whereSet("cluster.seeds"),
                "`cluster.advertise_address` and `cluster.join_secret_file` require `cluster.seeds`"
            )
        }
        checkSeedAddresses()
        if cluster.advertiseAddress.map(cluster.seeds.contains) != true {
            addError(
                whereSet("cluster.advertise_address"),
                "`cluster.advertise_address` must be the entry of `cluster.seeds` that is this node"
            )
        }
        let location = whereSet("cluster.join_secret_file")
        guard let file = cluster.joinSecretFile else {
            return addError(location, "`cluster.seeds` requires `cluster.join_secret_file`")
        }
        guard let secret = firstLine(of: file, location) else { return }
        configuration.cluster.joinSecret = secret
        if secret.revealed.utf8.count < Configuration.Cluster.joinSecretBytesMin {
            addError(
                location,
                "the join secret in \(file) has fewer than 32 characters. Generate one with "
                    + "`openssl rand -hex 32`."
            )
        }
    }

    private mutating func checkSeedAddresses() {
        let location = whereSet("cluster.seeds")
        var seen: Set<String> = []
        for text in configuration.cluster.seeds {
            guard let (host, port) = Configuration.Cluster.address(ofSeed: text) else {
                addError(
                    location,
                    "`cluster.seeds` contains the invalid address \"\(text)\". Use HOST or "
                        + "HOST:PORT."
                )
                continue
            }
            guard !seen.insert("\(host) \(port)").inserted else { continue }
            addError(location, "`cluster.seeds` lists \(text) twice. List each node once.")
        }
    }
}
