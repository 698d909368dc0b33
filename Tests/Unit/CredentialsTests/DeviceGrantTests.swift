import Credentials
import Encryption
import GatewayTestSupport
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests of the codes and tokens of the device authorisation grant, with which the CLI logs in.
@Suite("CLI login codes and tokens")
struct DeviceGrantTests {
    private static let key = SecretKey([UInt8](repeating: 7, count: 32))
    private let grant = DeviceGrant(key: RotatingKey(fixed: key), timelineNumber: 1)
    private let restored = DeviceGrant(key: RotatingKey(fixed: key), timelineNumber: 2)
    private let now: WallTime = 1_700_000_000_000

    @Test("A typed code of more than 128 bytes is discarded")
    func typedLength() {
        #expect(DeviceGrant.normalized("ab" + String(repeating: "-", count: 126)) == "AB")
        #expect(DeviceGrant.normalized("ab" + String(repeating: "-", count: 127)) == "")
    }

    @Test("A code is valid for ten minutes and not after a restore")
    func codes() {
        let (user, device) = grant.codes(for: "here", now: now) {
            [UInt8](repeating: 0x73, count: $0)
        }
        #expect(
            DeviceGrant.normalized(Base32.grouped(user).lowercased().replacing("o", with: "0"))
                == user
        )
        #expect(grant.isValid(user, now: now.adding(milliseconds: 600_000)))
        #expect(!grant.isValid(user, now: now.adding(milliseconds: 660_000)))
        #expect(!grant.isValid("A" + user.dropFirst(), now: now))
        #expect(grant.wasRequested(user, from: "here") && !grant.wasRequested(user, from: "there"))
        #expect(grant.userCode(of: device, now: now.adding(milliseconds: 600_000)) == user)
        #expect(grant.userCode(of: device, now: now.adding(milliseconds: 600_001)) == nil)
        #expect(restored.userCode(of: device, now: now) == nil)
        #expect(grant.holder(of: "wbd_" + device, now: now) == nil)
    }

    @Test("A CLI token is valid for eight hours and not after a restore")
    func tokens() {
        let holder = DeviceGrant.Holder(userID: "@a:t", passwordVersion: 2, tenure: 3)
        let token = grant.token(
            for: holder,
            until: now.adding(milliseconds: DeviceGrant.loginLifetime),
            nonce: randomBytes(12)
        )
        #expect(grant.holder(of: token, now: now.adding(milliseconds: 28_800_000)) == holder)
        #expect(grant.holder(of: token, now: now.adding(milliseconds: 28_800_001)) == nil)
        #expect(restored.holder(of: token, now: now) == nil)
    }
}
