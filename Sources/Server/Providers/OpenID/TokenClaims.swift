package import MatrixModel
import Primitives

/// What a provider's signed token claims, and whether that counts for this server.
package struct TokenClaims: Sendable {
    /// Clocks differ.
    package static let skewSeconds: Double = 60
    /// A word of a logout is sent at once.
    package static let logoutSeconds: Double = 600
    private static let logoutEvent = "http://schemas.openid.net/event/backchannel-logout"

    package let values: JSONValue
    package init(_ values: JSONValue) { self.values = values }

    private func seconds(_ name: String) -> Double? {
        switch values[name] {
        case .integer(let value): Double(value)
        case .double(let value): value
        default: nil
        }
    }

    /// What each token must say: who made it, for whom, and that it holds.
    private func checkOrigin(_ provider: OpenIDProvider, now: Double) throws(TokenFlaw) {
        guard values["iss"]?.string?.sameBytes(as: provider.issuer) == true else { throw .issuer }
        let audience: [JSONValue] =
            switch values["aud"] {
            case .string(let one): [.string(one)]
            case .array(let all): all
            default: []
            }
        func isThis(_ client: JSONValue) -> Bool {
            client.string?.sameBytes(as: provider.clientID) == true
        }
        // Where it is for several, it says which of them asked for it.
        guard audience.contains(where: isThis), values["azp"].map(isThis) ?? (audience.count == 1)
        else { throw .audience }
        guard let issued = seconds("iat") else { throw .malformed }
        guard issued <= now + Self.skewSeconds,
            seconds("nbf") ?? issued <= now + Self.skewSeconds
        else { throw .future }
    }

    /// - Parameter now: seconds since 1970.
    package func checkLogin(
        _ login: OpenIDLogin,
        at provider: OpenIDProvider,
        now: Double
    ) throws(TokenFlaw) {
        try checkOrigin(provider, now: now)
        guard let end = seconds("exp") else { throw .malformed }
        guard end > now - Self.skewSeconds else { throw .expired }
        guard values["nonce"]?.string?.sameBytes(as: login.nonce) == true else { throw .nonce }
        if login.isAnew {
            guard let time = seconds("auth_time"),
                time >= Double(login.beganAt.milliseconds) / 1_000 - Self.skewSeconds
            else { throw .stale }
        }
    }

    /// Whose logout it tells of (OpenID Connect Back-Channel Logout 1.0 §2.6).
    package func logout(at provider: OpenIDProvider, now: Double) throws(TokenFlaw) -> OpenIDLogout
    {
        try checkOrigin(provider, now: now)
        guard let issued = seconds("iat"), issued > now - Self.logoutSeconds,
            seconds("exp") ?? .infinity > now - Self.skewSeconds
        else { throw .expired }
        // An ID token has a nonce: nobody logs people out with one of those.
        guard values["events"]?[Self.logoutEvent]?.members != nil, values["nonce"] == nil,
            let id = values["jti"]?.string, !id.isEmpty
        else { throw .event }
        guard let subject = values["sub"]?.string,
            let person = ForeignPerson(subject: subject)
        else { throw .subject }
        return OpenIDLogout(subject: person.subject, id: id)
    }

    package func person(
        at provider: OpenIDProvider,
        wishing wishes: JSONValue?
    ) throws(TokenFlaw) -> ForeignPerson {
        func wish(_ name: String) -> String? {
            values[name]?.string ?? wishes?[name]?.string
        }
        let said = [values["acr"]].compactMap(\.self) + (values["amr"]?.elements ?? [])
        let person = ForeignPerson(
            subject: values["sub"]?.string ?? "",
            name: wish(Self.name),
            displayName: wish("name"),
            hasSecondFactor: provider.secondFactors.contains("*")
                || said.contains { $0.string.map(provider.secondFactors.contains) == true }
        )
        guard var person else { throw .subject }
        // Some write a single one without a list.
        let groups = (values[Self.groups] ?? wishes?[Self.groups]).map { $0.elements ?? [$0] } ?? []
        person.role =
            provider.roles.first { one in
                groups.contains { $0.string?.sameBytes(as: one.group) == true }
            }?.role
        return person
    }

    /// The claim that says what somebody wants to be called.
    package static let name = "preferred_username"
    /// The claim, and the scope that asks for it.
    static let groups = "groups"
}

/// Somebody logged out at their provider.
package struct OpenIDLogout: Sendable, Hashable {
    package let subject: String
    /// The same for each try to tell it.
    package let id: String
    package init(subject: String, id: String) {
        self.subject = subject
        self.id = id
    }
}
