import Integrations
import Primitives
import Testing

@Suite("Webhook signatures")
struct SigningSecretsTests {
    private let start = WallTime(milliseconds: 1_614_265_330_000)

    private func signature(_ secrets: SigningSecrets, at now: WallTime) -> String {
        let body = Array(#"{"test": 2432232314}"#.utf8)
        let headers = secrets.headers(id: "msg_p5jXN8AQM9LWM0D4loKWxJek", body: body, at: now)
        return headers.first { $0.name == "webhook-signature" }?.value ?? ""
    }

    @Test("The signature equals the test vector of the Standard Webhooks libraries")
    func vector() throws {
        let secrets = SigningSecrets(
            key: try #require(Base64.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"))
        )
        #expect(secrets.secret == "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
        #expect(signature(secrets, at: start) == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
    }

    @Test("The previous key also signs for 24 hours after a rotation")
    func rotation() {
        let (old, new) = (SigningSecrets(key: [1]), SigningSecrets(key: [2]))
        var rotated = old
        rotated.rotate(to: [2], at: start)
        let end = start.adding(milliseconds: 86_400_000)
        let last = end.subtracting(milliseconds: 1)
        #expect(
            signature(rotated, at: last)
                == "\(signature(new, at: last)) \(signature(old, at: last))"
        )
        #expect(signature(rotated, at: end) == signature(new, at: end))
    }
}
