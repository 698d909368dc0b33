import Credentials
import Encryption
import GatewayTestSupport
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests of access tokens, interactive authentication sessions and the session cache.
@Suite("Tokens")
struct TokenTests {
    @Test(
        "A token encodes the partition that stores it",
        arguments: [1, 9, 61, 62, 64, 3_843, 4_095]
    )
    func partition(raw: Int) {
        let partition = PartitionID(UInt16(raw))
        let token = AccessToken.mint(.access, partition, secret: randomBytes(32))
        #expect(AccessToken.partition(of: token) == partition)
        #expect(AccessToken.partition(of: token, .login) == nil)
    }

    @Test(
        "A malformed token is rejected without a lookup",
        arguments: [
            "", "wbt", "wbt__", "wbt_1_", "wbt_1_short",
            "syt_1_" + String(repeating: "A", count: 43),
            "wbt_zzzz_" + String(repeating: "A", count: 43),
            "wbt_zzz_" + String(repeating: "A", count: 43),
            "wbt_1_" + String(repeating: "!", count: 43),
            "wbt_é_" + String(repeating: "A", count: 43),
        ]
    )
    func malformed(text: String) {
        #expect(AccessToken.partition(of: text) == nil)
    }

    @Test("An interactive session is valid for its request for half an hour and retains its data")
    func interactive() {
        let sessions = InteractiveSessions(
            key: RotatingKey(fixed: SecretKey([UInt8](repeating: 1, count: 32)))
        )
        let other = InteractiveSessions(
            key: RotatingKey(fixed: SecretKey([UInt8](repeating: 2, count: 32)))
        )
        let request = InteractiveRequest(by: "@a:b", "POST /a")
        let text = sessions.begin(request, remembering: [7], now: 9, nonce: randomBytes(12))
        let end = WallTime(milliseconds: 9 + InteractiveSessions.lifetime)
        #expect(sessions.find(text, request, now: 9) == .valid(remembered: [7]))
        #expect(sessions.find(text, request, now: end) == .valid(remembered: [7]))
        #expect(sessions.find(text, request, now: end.adding(milliseconds: 1)) == .unknown)
        #expect(
            sessions.find(text, InteractiveRequest(by: "@c:d", "POST /a"), now: 9) == .mismatched
        )
        #expect(other.find(text, request, now: 9) == .unknown)
        for bad in ["", "x", String(text.dropLast()), "A" + text] {
            #expect(sessions.find(bad, request, now: 9) == .unknown)
        }
    }

    private func session(_ user: UserID, _ device: DeviceID) -> Session {
        Session(
            userID: user,
            deviceID: device,
            keyID: 1,
            partition: PartitionID(1),
            isExternal: false
        )
    }

    @Test("A removed device is evicted from the cache, and a late insert does not restore it")
    func cache() {
        let cache = SessionCache(sessionsMax: 8)
        let mac = Digest(of: [1])
        let before = cache.generation
        cache.insert(session("@a:b", "ONE"), for: mac, generation: before)
        cache.insert(session("@a:b", "TWO"), for: Digest(of: [2]), generation: before)
        #expect(cache.session(of: mac)?.deviceID == "ONE")
        cache.remove("@a:b", devices: ["ONE"])
        #expect(cache.session(of: mac) == nil)
        #expect(cache.session(of: Digest(of: [2])) != nil)
        cache.insert(session("@a:b", "ONE"), for: mac, generation: before)
        #expect(cache.session(of: mac) == nil)
        cache.remove("@a:b", devices: nil)
        #expect(cache.count == 0)
    }

    @Test("The session cache keeps recently used entries and stays within its size limit")
    func bounded() {
        let cache = SessionCache(sessionsMax: 8)
        let used = Digest(of: [0])
        cache.insert(session("@used:b", "D"), for: used, generation: 0)
        for byte in 1..<UInt8.max {
            cache.insert(session("@u\(byte):b", "D"), for: Digest(of: [byte]), generation: 0)
            #expect(cache.session(of: used) != nil)
            #expect(cache.count <= 9)
        }
    }
}
