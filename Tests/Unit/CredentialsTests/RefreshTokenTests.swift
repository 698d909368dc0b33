import Credentials
import Encryption
import Primitives
import TestLiterals
import Testing

/// Tests of the format of refresh tokens and expiring access tokens.
@Suite("Refreshable tokens")
struct RefreshTokenTests {
    private let tokens = RefreshTokens(key: SecretKey([UInt8](repeating: 1, count: 32)))
    private let secret = [UInt8](repeating: 9, count: 32)

    private func mint(
        _ kind: AccessToken.Kind,
        _ renewal: UInt64 = 3,
        in partition: UInt16 = 64
    ) -> String {
        tokens.mint(kind, PartitionID(partition), secret: secret, generation: renewal, expiresAt: 5)
    }

    @Test("A token encodes its partition, secret, refresh generation and expiry time")
    func content() throws {
        let token = try #require(tokens.read(mint(.expiring), .expiring))
        #expect(token.partition == PartitionID(64))
        #expect(token.secret == secret)
        #expect(token.generation == 3)
        #expect(token.expiresAt == 5)
        #expect(token.mac == tokens.mac(of: secret))
        let next = try #require(tokens.read(mint(.refresh, 4), .refresh))
        #expect(next.mac == token.mac)
        #expect(next.digest != token.digest)
        #expect(mint(.refresh, 4) == mint(.refresh, 4))
    }

    @Test(
        "A token cannot be changed into one of another kind, partition, generation or expiry time"
    )
    func forged() throws {
        let token = mint(.expiring)
        #expect(tokens.read(token, .refresh) == nil)
        #expect(tokens.read("wbr" + token.dropFirst(3), .refresh) == nil)
        let moved = mint(.expiring, in: 65).split(separator: "_", maxSplits: 2)
        let own = token.split(separator: "_", maxSplits: 2)
        #expect(tokens.read("\(own[0])_\(moved[1])_\(own[2])", .expiring) == nil)
        let other = RefreshTokens(key: SecretKey([UInt8](repeating: 2, count: 32)))
        #expect(other.read(token, .expiring) == nil)
        for place in token.indices where token[place] != "_" {
            var changed = token
            changed.replaceSubrange(place...place, with: token[place] == "A" ? "B" : "A")
            #expect(tokens.read(changed, .expiring) == nil, "\(changed)")
        }
        for text in ["", "wbe_1_", String(token.dropLast()), token + "A"] {
            #expect(tokens.read(text, .expiring) == nil)
        }
        // The embedded secret is not valid as a plain access token.
        let plain = AccessToken.mint(.access, PartitionID(64), secret: secret)
        let key = SecretKey([UInt8](repeating: 1, count: 32))
        #expect(AccessToken.mac(plain, key: key) != tokens.mac(of: secret))
    }
}
