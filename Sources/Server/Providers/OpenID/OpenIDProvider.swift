import Egress

/// Where people have an account that opens one here, as the configuration names it. A description of it shows no
/// secret.
package struct OpenIDProvider: Sendable, CustomStringConvertible, CustomReflectable {
    /// Stands in addresses and in what is kept of accounts, so it never changes.
    package let id: String
    /// On the login page's button.
    package let title: String
    /// As it stands in each of the provider's tokens, byte for byte.
    package let issuer: String
    package let clientID: String
    let clientSecret: String
    /// What it says in `acr` or `amr` of somebody who showed a second factor; `*` if it wants one of everybody.
    package var secondFactors: [String] = []
    /// Whether the issuer's own host may be inside. Whatever it names elsewhere may not.
    package var isInside = false
    /// Whether who has no account here gets one.
    package var makesAccounts = true
    /// Whether who logs out there is logged out of all clients here.
    package var endsChats = false
    package var roles: [RoleOfGroup] = []

    package init(
        id: String,
        title: String,
        issuer: String,
        clientID: String,
        clientSecret: String
    ) {
        self.id = id
        self.title = title
        self.issuer = issuer
        self.clientID = clientID
        self.clientSecret = clientSecret
    }

    package var description: String { "OpenIDProvider(\(id))" }
    package var customMirror: Mirror { Mirror(self, children: ["id": id]) }

    /// Where the provider says what it can do.
    var metadataURL: EgressURL? {
        EgressURL(
            (issuer.hasSuffix("/") ? String(issuer.dropLast()) : issuer)
                + "/.well-known/openid-configuration"
        )
    }

    /// Whether a call there goes to the host, and the port, that the administrator named.
    func isOwn(_ url: EgressURL) -> Bool {
        guard let own = metadataURL else { return false }
        return own.isSecure == url.isSecure && own.port == url.port
            && own.host.lowercased() == url.host.lowercased()
    }

    func request(_ method: EgressRequest.Method, _ url: EgressURL) -> EgressRequest {
        var request = EgressRequest(method, url)
        request.mayBeInside = isInside && isOwn(url)
        request.headers = [("Accept", "application/json")]
        return request
    }
}
