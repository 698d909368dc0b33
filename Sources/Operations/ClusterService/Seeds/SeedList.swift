import Configuration
import Encryption
import Homeserver
import PeerLinks
import Platform
import Primitives

/// The configured nodes of a cluster that forms without commands, and the secret that they share.
struct SeedList: Sendable {
    /// A statement that a node authenticates with the join secret.
    enum Claim: UInt8 {
        /// The client asks whether the server belongs to a cluster.
        case query = 1
        /// The client asks to join the server's cluster.
        case join = 2
        /// The server belongs to a cluster that does not include the client.
        case member = 3
        /// The server has never belonged to a cluster and has the same list as the client.
        case empty = 4
        /// The server belongs to a cluster that includes the client.
        case peer = 5
    }

    /// The result of a query.
    enum Answer {
        /// An authentic claim, and the key of the seed that made it.
        case claim(Claim, PeerKey)
        /// The seed gave no authentic answer. The value completes a sentence about the seed.
        case unknown(String)
    }

    /// The addresses of all nodes, in the configured order.
    let addresses: [PeerAddress]
    let own: PeerAddress
    private let secret: Secret

    /// Parses validated settings, or returns nil if no seeds are configured.
    init?(_ cluster: Configuration.Cluster) {
        guard let own = cluster.advertiseAddress.flatMap(Self.parse),
            let secret = cluster.joinSecret
        else { return nil }
        addresses = cluster.seeds.compactMap(Self.parse)
        self.own = own
        self.secret = secret
    }

    private static func parse(_ text: String) -> PeerAddress? {
        Configuration.Cluster.address(ofSeed: text).map {
            PeerAddress(host: $0.host, port: $0.port)
        }
    }

    /// Returns whether the join secret may still admit nodes.
    func isCurrent(_ credentials: JoinCredentials) -> Bool {
        credentials.isCurrent(joinSecret: secret.revealed)
    }

    /// Returns whether the address of a node's row is in the list.
    func contains(_ row: NodeRow) -> Bool {
        addresses.contains { $0.description == row.description.address }
    }

    /// Returns the node name for a seed. It is the first label of the host name if that is unique,
    /// and otherwise the whole address.
    func name(of address: PeerAddress) -> String {
        func label(_ address: PeerAddress) -> String {
            address.host.prefix { $0 != "." }.lowercased()
        }
        let short = label(address)
        if NodeName.isValid(short), addresses.count(where: { label($0) == short }) == 1 {
            return short
        }
        let port = address.port == ClusterLinks.defaultPort ? "" : "-\(address.port)"
        let host = address.host.lowercased().prefix(NodeName.bytesMax - port.count)
        return String(host.map { $0.isLetter || $0.isNumber || $0 == "." ? $0 : "-" }) + port
    }

    /// Returns the MAC that proves knowledge of the join secret on one connection.
    ///
    /// TLS has verified that both sides hold their private keys. Because the MAC covers both public
    /// keys, a machine in the middle cannot relay it.
    ///
    /// - Parameter address: The client's address.
    /// - SeeAlso: `Specs/Formats/PeerLinks.md`
    func proof(
        of claim: Claim,
        client: PeerKey,
        at address: PeerAddress,
        server: PeerKey
    )
        -> [UInt8]
    {
        var writer = ByteWriter(reserving: 256)
        writer.raw(KeyDerivationLabel.seedProof.bytes)
        writer.u8(claim.rawValue)
        writer.raw(client.bytes + server.bytes)
        // Nodes with different lists could each consider themselves the first seed.
        for address in [address] + (claim == .empty ? addresses : []) {
            writer.string(address.description)
        }
        return Cipher.hmacSHA256(key: Array(secret.revealed.utf8), writer.bytes)
    }

    /// Returns whether a request carries the proof of a claim.
    func verify(_ claim: Claim, in request: JoinRequest, client: PeerKey, server: PeerKey) -> Bool {
        Cipher.constantTimeEquals(
            request.secret,
            proof(of: claim, client: client, at: request.address, server: server)
        )
    }

    /// Asks another seed about its state, and blocks until it answers or a timeout expires.
    func query(_ address: PeerAddress, with key: NodeKey) -> Answer {
        let answer = try? blocking {
            try await JoinClient.exchange(at: address, with: key) {
                JoinRequest(
                    secret: proof(of: .query, client: key.peerKey, at: own, server: $0),
                    address: own
                )
            }
        }
        guard let (reply, server) = answer else { return .unknown("does not answer") }
        // The text of a reply is not authenticated, so it is not logged.
        switch reply {
        case .seedState(let found):
            let claim = [Claim.member, .empty, .peer].first {
                Cipher.constantTimeEquals(
                    found,
                    proof(of: $0, client: key.peerKey, at: own, server: server)
                )
            }
            return claim.map { .claim($0, server) } ?? .unknown("has a different list of seeds")
        case .rejected: return .unknown("rejected the join secret")
        case .admitted, .retryLater: return .unknown("is not ready")
        }
    }

    /// Returns the reply to a query, which states `answer` if the client knows the join secret.
    func reply(
        _ answer: Claim,
        to request: JoinRequest,
        client: PeerKey,
        server: PeerKey
    )
        -> JoinReply
    {
        guard verify(.query, in: request, client: client, server: server) else {
            return .rejected("The join secret is wrong, or this cluster accepts no join tokens.")
        }
        return .seedState(
            proof: proof(of: answer, client: client, at: request.address, server: server)
        )
    }
}
