import Encryption
import Identity
import Primitives
import TestLiterals
import Testing

@Suite("Tokens that are renewed")
struct RenewableTokenTests {
    private let tokens = RenewableTokens(key: SecretKey([UInt8](repeating: 1, count: 32)))
    private let secret = [UInt8](repeating: 9, count: 32)

    private func mint(
        _ kind: AccessToken.Kind,
        _ renewal: UInt64 = 3,
        in partition: UInt16 = 64
    ) -> String {
        tokens.mint(kind, PartitionID(partition), secret: secret, renewal: renewal, endsAt: 5)
    }

    @Test("A token says whose it is, which renewal gave it out, and when it ends")
    func content() throws {
        let token = try #require(tokens.read(mint(.ending), .ending))
        #expect(token.partition == PartitionID(64))
        #expect(token.secret == secret)
        #expect(token.renewal == 3)
        #expect(token.endsAt == 5)
        #expect(token.mac == tokens.mac(of: secret))
        let next = try #require(tokens.read(mint(.refresh, 4), .refresh))
        #expect(next.mac == token.mac)
        #expect(next.digest != token.digest)
        #expect(mint(.refresh, 4) == mint(.refresh, 4))
    }

    @Test("Nobody makes one of another: neither of another kind, nor a later one, nor one for good")
    func forged() throws {
        let token = mint(.ending)
        #expect(tokens.read(token, .refresh) == nil)
        #expect(tokens.read("wbr" + token.dropFirst(3), .refresh) == nil)
        let moved = mint(.ending, in: 65).split(separator: "_", maxSplits: 2)
        let own = token.split(separator: "_", maxSplits: 2)
        #expect(tokens.read("\(own[0])_\(moved[1])_\(own[2])", .ending) == nil)
        let other = RenewableTokens(key: SecretKey([UInt8](repeating: 2, count: 32)))
        #expect(other.read(token, .ending) == nil)
        for place in token.indices where token[place] != "_" {
            var changed = token
            changed.replaceSubrange(place...place, with: token[place] == "A" ? "B" : "A")
            #expect(tokens.read(changed, .ending) == nil, "\(changed)")
        }
        for text in ["", "wbe_1_", String(token.dropLast()), token + "A"] {
            #expect(tokens.read(text, .ending) == nil)
        }
        // What it holds is no access token by itself.
        let plain = AccessToken.mint(.access, PartitionID(64), secret: secret)
        let key = SecretKey([UInt8](repeating: 1, count: 32))
        #expect(AccessToken.mac(plain, key: key) != tokens.mac(of: secret))
    }
}
