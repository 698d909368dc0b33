import Egress
import Encryption
import MatrixModel
import Primitives
import Synchronization
import Testing

import Providers

@Suite("Logging in at a provider", .timeLimit(.minutes(2)))
struct OpenIDClientTests {
    private static let callback = "https://chat.example.org/callback/company"
    private static let beganAt: UInt64 = 1_800_000_000_000

    /// The time is what a test says.
    private final class Time: Sendable {
        let passed = Mutex<UInt64>(0)
        var clocks: OpenIDClient.Clocks {
            var clocks = OpenIDClient.Clocks()
            clocks.wall = { WallTime(milliseconds: beganAt + self.passed.withLock { $0 }) }
            clocks.monotonic = { MonotonicTime(milliseconds: self.passed.withLock { $0 }) }
            return clocks
        }
    }

    private struct Scene {
        let provider: TestProvider
        let client: OpenIDClient
        let time: Time
        let signer = Signer()
        let login = OpenIDLogin(
            at: "company",
            now: WallTime(milliseconds: beganAt),
            secret: [UInt8](repeating: 9, count: 32)
        )

        func idToken(_ changes: [String: JSONValue?] = [:]) -> JSONValue {
            let now = Int64((beganAt + time.passed.withLock { $0 }) / 1_000)
            var claims: JSONValue = [
                "iss": .string(provider.issuer), "aud": "warbler", "sub": "4711",
                "exp": .integer(now + 300), "iat": .integer(now), "nonce": .string(login.nonce),
                "preferred_username": "ada",
            ]
            for (name, value) in changes { claims[name] = value }
            return .string(signer.token(claims))
        }

        func person(
            _ answer: [String: String] = ["code": "c1"],
            to login: OpenIDLogin? = nil
        ) async throws(OpenIDFailure) -> ForeignPerson {
            try await client.person(in: { answer[$0] }, to: login ?? self.login, callback: callback)
        }
    }

    private func withScene(
        _ adjust: (inout OpenIDProvider) -> Void = { _ in },
        _ body: (Scene) async throws -> Void
    ) async throws {
        let provider = try await TestProvider()
        var settings = OpenIDProvider(
            id: "company",
            title: "Company",
            issuer: provider.issuer,
            clientID: "warbler",
            clientSecret: "s3:ü"
        )
        settings.isInside = true
        adjust(&settings)
        let egress = EgressClient(EgressClient.Settings())
        let time = Time()
        let client = OpenIDClient(settings, calling: egress, clocks: time.clocks)
        let scene = Scene(provider: provider, client: client, time: time)
        provider.state.withLock { state in
            state.keys = [scene.signer.jwk]
            state.tokens = (200, ["id_token": scene.idToken(), "access_token": "a1"])
        }
        let outcome: Result<Void, any Error>
        do { outcome = .success(try await body(scene)) } catch { outcome = .failure(error) }
        egress.stop()
        await provider.stop()
        try outcome.get()
    }

    @Test("Somebody logs in there, and is known here by what never changes")
    func login() async throws {
        try await withScene { scene in
            let address = try await scene.client.address(
                for: scene.login,
                state: "s&=",
                callback: Self.callback
            )
            #expect(address.hasPrefix(scene.provider.issuer + "/login?response_type=code&"))
            #expect(address.contains("&state=s%26%3D&"))
            #expect(address.contains("&code_challenge=\(scene.login.challenge)&"))
            #expect(!address.contains(scene.login.verifier))
            let person = try await scene.person()
            #expect(person == ForeignPerson(subject: "4711", name: "ada"))
            let (form, secret, asked) = scene.provider.state.withLock {
                ($0.forms[0], $0.authorizations, $0.asked)
            }
            #expect(form["code_verifier"] == scene.login.verifier)
            #expect(form["redirect_uri"] == Self.callback && form["client_secret"] == nil)
            // `warbler:s3%3A%C3%BC`
            #expect(secret == ["Basic d2FyYmxlcjpzMyUzQSVDMyVCQw=="])
            #expect(asked["person"] == nil, "the name was known already")
            #expect(asked[".well-known/openid-configuration"] == 1)
        }
    }

    @Test("A provider that wants the secret in the form gets it there")
    func secretInForm() async throws {
        try await withScene { scene in
            scene.provider.state.withLock {
                $0.metadata["token_endpoint_auth_methods_supported"] = ["client_secret_post"]
            }
            _ = try await scene.person()
            let (form, secret) = scene.provider.state.withLock { ($0.forms[0], $0.authorizations) }
            #expect(form["client_secret"] == "s3:ü" && form["client_id"] == "warbler")
            #expect(secret == [])
        }
    }

    @Test("A name that the token lacks is asked for, and believed for the same person only")
    func wishes() async throws {
        try await withScene { scene in
            scene.provider.state.withLock {
                $0.tokens.body["id_token"] = scene.idToken(["preferred_username": nil])
                $0.person = ["sub": "4711", "preferred_username": "ada"]
            }
            let person1 = try await scene.person()
            #expect(person1.name == "ada")
            #expect(scene.provider.state.withLock { $0.authorizations.last } == "Bearer a1")
            scene.provider.state.withLock { $0.person["sub"] = "1" }
            let person2 = try await scene.person()
            #expect(person2.name == nil)
        }
    }

    @Test("An answer to another provider's address, or of another provider, is refused")
    func mixUp() async throws {
        try await withScene { scene in
            let other = OpenIDLogin(
                at: "other",
                now: WallTime(milliseconds: Self.beganAt),
                secret: [UInt8](repeating: 9, count: 32)
            )
            await #expect(throws: OpenIDFailure.refused(.provider)) {
                try await scene.person(to: other)
            }
            await #expect(throws: OpenIDFailure.refused(.issuer)) {
                try await scene.person(["code": "c1", "iss": "https://evil.example"])
            }
            #expect(scene.provider.state.withLock { $0.forms.isEmpty }, "no code was given away")
            _ = try await scene.person(["code": "c1", "iss": scene.provider.issuer])
        }
        try await withScene { scene in
            scene.provider.state.withLock {
                $0.metadata["authorization_response_iss_parameter_supported"] = true
            }
            await #expect(throws: OpenIDFailure.refused(.issuer)) { try await scene.person() }
        }
    }

    @Test("Who said no there is not in, and a code works once")
    func refusals() async throws {
        try await withScene { scene in
            await #expect(throws: OpenIDFailure.declined) {
                try await scene.person(["error": "access_denied", "code": "c1"])
            }
            await #expect(throws: OpenIDFailure.declined) { try await scene.person([:]) }
            scene.provider.state.withLock { $0.tokens = (400, ["error": "invalid_grant"]) }
            await #expect(throws: OpenIDFailure.refused(.code)) { try await scene.person() }
            scene.provider.state.withLock { $0.tokens = (200, ["access_token": "a1"]) }
            await #expect(throws: OpenIDFailure.refused(.malformed)) { try await scene.person() }
        }
    }

    @Test("An unknown key is looked for at once, and then once a minute")
    func keys() async throws {
        try await withScene { scene in
            _ = try await scene.person()
            let next = Signer(seed: 2, name: "next")
            func asked() -> Int { scene.provider.state.withLock { $0.asked["keys"] ?? 0 } }
            func present(_ signer: Signer) {
                let now = Int64((Self.beganAt + scene.time.passed.withLock { $0 }) / 1_000)
                let token = signer.token([
                    "iss": .string(scene.provider.issuer), "aud": "warbler", "sub": "4711",
                    "exp": .integer(now + 300), "iat": .integer(now),
                    "nonce": .string(scene.login.nonce), "preferred_username": "ada",
                ])
                scene.provider.state.withLock { $0.tokens.body["id_token"] = .string(token) }
            }
            present(next)
            for _ in 0..<3 {
                await #expect(throws: OpenIDFailure.refused(.unknownKey)) {
                    try await scene.person()
                }
            }
            #expect(asked() == 1, "the keys are not a minute old")
            scene.time.passed.withLock { $0 += 60_000 }
            scene.provider.state.withLock { $0.keys = [next.jwk] }
            present(next)
            _ = try await scene.person()
            #expect(asked() == 2)
            present(scene.signer)
            await #expect(throws: OpenIDFailure.refused(.unknownKey)) { try await scene.person() }
            #expect(asked() == 2, "a key that was withdrawn opens nothing")
        }
    }

    @Test("A provider that names another issuer, or hides its pages, is not talked with")
    func metadata() async throws {
        for (name, value) in [
            ("issuer", "https://evil.example"), ("authorization_endpoint", "javascript:alert(1)"),
            ("authorization_endpoint", "http://evil.example/login"), ("token_endpoint", ""),
            ("jwks_uri", "file:///etc/passwd"),
        ] {
            try await withScene { scene in
                scene.provider.state.withLock { $0.metadata[name] = .string(value) }
                let failure = await #expect(throws: OpenIDFailure.self) {
                    try await scene.person()
                }
                guard case .unavailable = failure else {
                    Issue.record("\(name): \(String(describing: failure))")
                    return
                }
                #expect(scene.provider.state.withLock { $0.forms.isEmpty })
            }
        }
    }

    @Test("A provider whose addresses lead inside is refused, unless it is the host that was named")
    func inside() async throws {
        let refusal = OpenIDFailure.unavailable(
            "the provider's address is not allowed; if the issuer is on a private network, set `allow_private_address`"
        )
        try await withScene({ $0.isInside = false }) { scene in
            await #expect(throws: refusal) { try await scene.person() }
            #expect(scene.provider.state.withLock { $0.asked.isEmpty })
        }
        let victim = try await TestProvider()
        for name in ["token_endpoint", "jwks_uri"] {
            try await withScene { scene in
                scene.provider.state.withLock {
                    $0.metadata[name] = .string(victim.issuer + "/token")
                }
                await #expect(throws: refusal) { try await scene.person() }
            }
        }
        #expect(victim.state.withLock { $0.asked.isEmpty })
        await victim.stop()
    }

    @Test("While a provider is down that is said at once, and it is found again when it is back")
    func down() async throws {
        try await withScene { scene in
            scene.provider.state.withLock { $0.metadata = [:] }
            for _ in 0..<3 {
                await #expect(throws: OpenIDFailure.self) { try await scene.person() }
            }
            #expect(scene.provider.state.withLock { $0.asked.values.reduce(0, +) } == 1)
            scene.provider.state.withLock { [issuer = scene.provider.issuer] in
                $0.metadata = [
                    "issuer": .string(issuer), "authorization_endpoint": .string(issuer + "/login"),
                    "token_endpoint": .string(issuer + "/token"),
                    "jwks_uri": .string(issuer + "/keys"),
                ]
            }
            scene.time.passed.withLock { $0 += 5_000 }
            _ = try await scene.person()
        }
    }

    @Test("Nobody is sent to a provider that went away since the last login")
    func wentAway() async throws {
        try await withScene { scene in
            func address() async throws -> String {
                try await scene.client.address(
                    for: scene.login,
                    state: "s",
                    callback: Self.callback
                )
            }
            _ = try await address()
            scene.provider.state.withLock { $0.metadata = [:] }
            scene.time.passed.withLock { $0 += 1_000 }
            await #expect(throws: OpenIDFailure.self) { try await address() }
        }
    }

    @Test("Word of a logout is believed when the provider signed it")
    func logout() async throws {
        try await withScene { scene in
            let event = "http://schemas.openid.net/event/backchannel-logout"
            let claims: JSONValue = [
                "iss": .string(scene.provider.issuer), "aud": "warbler", "sub": "4711",
                "iat": .integer(Int64(Self.beganAt / 1_000)), "jti": "j",
                "events": .object([.init(event, [:])]),
            ]
            let logout = try await scene.client.logout(scene.signer.token(claims))
            #expect(logout == OpenIDLogout(subject: "4711", id: "j"))
            let forged = Signer(seed: 3).token(claims)
            await #expect(throws: OpenIDFailure.refused(.signature)) {
                try await scene.client.logout(forged)
            }
        }
    }

    @Test("No description of a provider shows its secret")
    func secrets() {
        let provider = OpenIDProvider(
            id: "company",
            title: "Company",
            issuer: "https://login.example.org",
            clientID: "warbler",
            clientSecret: "hushhush"
        )
        var dumped = ""
        dump(provider, to: &dumped)
        #expect(!"\(provider) \(String(reflecting: provider)) \(dumped)".contains("hushhush"))
    }
}
