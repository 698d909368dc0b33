package import MatrixModel
package import Primitives

/// One change to, or use of, an account's authentication factors. A single-use credential is
/// rejected if it was used before.
package enum FactorChange: Sendable, Hashable {
    /// Sets or replaces the TOTP authenticator. Its first code has already been verified.
    case setAuthenticator(Factors.Authenticator)
    case removeAuthenticator
    /// Uses a valid TOTP code for this 30-second time step, counted from the Unix epoch.
    case useAuthenticator(step: UInt64)
    case addPasskey(Factors.Passkey)
    case removePasskey([UInt8])
    /// Uses a passkey that gave a valid response to an expiring WebAuthn challenge.
    case usePasskey([UInt8], signCount: UInt32, challenge: ExpiringName)
    /// Replaces all recovery codes.
    case setRecoveryCodes([[UInt8]])
    case useRecoveryCode([UInt8])
    case addAppPassword(Factors.AppPassword)
    /// Removes an app password and logs out the devices that logged in with it.
    case removeAppPassword([UInt8])
    case useAppPassword([UInt8], device: DeviceID)
    /// Links an external identity. If `byUser` is set, an account recovery or reset by an
    /// administrator removes the link again.
    case link(ExternalIdentity, byUser: Bool)
    case unlink(ExternalIdentity)
    /// Replaces the status of a linked identity. If `replacing` is set, the change is rejected
    /// unless the stored status has that confirmation time.
    case setIdentityStatus(IdentityStatus, replacing: WallTime?)
    case approve(ExpiringName)
    /// Removes all app passwords, and logs out all devices except the dehydrated one.
    case signOutDevices
    /// Removes an app password that no longer works. Its devices keep their encryption keys.
    case discardAppPassword([UInt8])

    /// Whether the change adds or removes a second factor, which increases the account's
    /// `passwordVersion`.
    package var changesSecondFactor: Bool {
        switch self {
        case .setAuthenticator, .removeAuthenticator, .addPasskey, .removePasskey: true
        default: false
        }
    }

    /// Applies the change to `factors`. Returns an error if the change is not possible, or nil on
    /// success.
    func apply(to factors: inout Factors, at now: WallTime) -> MatrixError? {
        let used = MatrixError.forbidden(
            "This credential has already been used or does not belong to this account"
        )
        switch self {
        case .setAuthenticator(let new): factors.authenticator = new
        case .removeAuthenticator: factors.authenticator = nil
        case .useAuthenticator(let step):
            guard let last = factors.authenticator?.lastStep, step > last else { return used }
            factors.authenticator?.lastStep = step
        case .addPasskey(let new):
            guard factors.passkeys.count < Factors.passkeysMax else { return .tooManyPasskeys }
            guard !factors.passkeys.contains(where: { $0.id == new.id }) else {
                return .invalidParam("This passkey is already registered")
            }
            factors.passkeys.append(new)
        case .removePasskey(let id): factors.passkeys.removeAll { $0.id == id }
        case .usePasskey(let id, let count, let challenge):
            factors.usedChallenges = factors.usedChallenges.unexpired(at: now)
            guard let index = factors.passkeys.firstIndex(where: { $0.id == id }),
                count > factors.passkeys[index].signCount
                    || count == 0 && factors.passkeys[index].signCount == 0,
                challenge.expiresAt > now, !factors.usedChallenges.contains(challenge.name)
            else { return used }
            // Each challenge requires a password entry within the last few minutes.
            guard factors.usedChallenges.count < Command.factorNamesMax else {
                return .limitExceeded(retryAfterMilliseconds: 60_000)
            }
            factors.passkeys[index].signCount = count
            factors.usedChallenges.append(challenge)
        case .setRecoveryCodes(let new): factors.recoveryCodes = new
        case .useRecoveryCode(let code):
            guard factors.recoveryCodes.contains(code) else { return used }
            factors.recoveryCodes.removeAll { $0 == code }
        case .addAppPassword(let new):
            factors.appPasswords.removeAll { !$0.isValid(at: now) && $0.devices.isEmpty }
            guard factors.appPasswords.count < Factors.appPasswordsMax else {
                return .tooManyAppPasswords
            }
            factors.appPasswords.append(new)
        case .removeAppPassword(let mac), .discardAppPassword(let mac):
            factors.appPasswords.removeAll { $0.mac == mac }
        case .signOutDevices: factors.appPasswords = []
        case .useAppPassword(let mac, let device):
            guard
                let index = factors.appPasswords.firstIndex(where: {
                    $0.mac == mac && $0.isValid(at: now)
                })
            else { return used }
            // A device belongs to the app password with which it last logged in.
            for other in factors.appPasswords.indices {
                factors.appPasswords[other].devices.removeAll { $0 == device }
            }
            factors.appPasswords[index].devices.append(device)
        case .link(let new, let byUser):
            guard !factors.identities.contains(new) else { return nil }
            guard factors.identities.count < Factors.identitiesMax else {
                return .tooManyLinkedAccounts
            }
            factors.identities.append(new)
            if byUser { factors.userLinks.append(new) }
            factors.identityStatuses.append(IdentityStatus(of: new, confirmedAt: now))
        case .unlink(let old):
            factors.identities.removeAll { $0 == old }
            factors.userLinks.removeAll { $0 == old }
            factors.identityStatuses.removeAll { $0.identity == old }
        case .setIdentityStatus(let new, let expected):
            guard factors.identities.contains(new.identity),
                expected == nil || expected == factors.status(of: new.identity)?.confirmedAt
            else { return .changedMeanwhile }
            factors.identityStatuses.removeAll { $0.identity == new.identity }
            factors.identityStatuses.append(new)
        case .approve(let new):
            factors.approvals = factors.approvals.unexpired(at: now).filter { $0.name != new.name }
            guard factors.approvals.count < Command.factorNamesMax else {
                return .limitExceeded(retryAfterMilliseconds: 60_000)
            }
            factors.approvals.append(new)
        }
        return nil
    }

    // MARK: Encoding

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .setAuthenticator(let new):
            writer.u8(1)
            writer.blob(new.secret)
            writer.varint(new.lastStep)
        case .removeAuthenticator: writer.u8(2)
        case .useAuthenticator(let step):
            writer.u8(3)
            writer.varint(step)
        case .addPasskey(let new):
            writer.u8(4)
            new.encode(into: &writer)
        case .removePasskey(let id):
            writer.u8(5)
            writer.blob(id)
        case .usePasskey(let id, let count, let challenge):
            writer.u8(6)
            writer.blob(id)
            writer.u32(count)
            challenge.encode(into: &writer)
        case .setRecoveryCodes(let new):
            writer.u8(7)
            writer.blobs(new)
        case .useRecoveryCode(let code):
            writer.u8(8)
            writer.blob(code)
        case .addAppPassword(let new):
            writer.u8(9)
            new.encode(into: &writer)
        case .removeAppPassword(let mac):
            writer.u8(10)
            writer.blob(mac)
        case .useAppPassword(let mac, let device):
            writer.u8(11)
            writer.blob(mac)
            writer.string(device)
        case .link(let identity, let byUser):
            writer.u8(byUser ? 16 : 12)
            identity.encode(into: &writer)
        case .unlink(let identity):
            writer.u8(13)
            identity.encode(into: &writer)
        case .setIdentityStatus(let status, let expected):
            writer.u8(160)
            status.encode(into: &writer)
            writer.bool(expected != nil)
            if let expected { writer.varint(expected) }
        case .signOutDevices: writer.u8(17)
        case .discardAppPassword(let mac):
            writer.u8(18)
            writer.blob(mac)
        case .approve(let new):
            writer.u8(14)
            new.encode(into: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.u8() {
        case 1:
            self = .setAuthenticator(
                .init(secret: Array(try reader.blob()), lastStep: try reader.varint())
            )
        case 2: self = .removeAuthenticator
        case 3: self = .useAuthenticator(step: try reader.varint())
        case 4: self = .addPasskey(try .init(from: &reader))
        case 5: self = .removePasskey(Array(try reader.blob()))
        case 6:
            self = .usePasskey(
                Array(try reader.blob()),
                signCount: try reader.u32(),
                challenge: try ExpiringName(from: &reader)
            )
        case 7: self = .setRecoveryCodes(try reader.blobs())
        case 8: self = .useRecoveryCode(Array(try reader.blob()))
        case 9: self = .addAppPassword(try .init(from: &reader))
        case 10: self = .removeAppPassword(Array(try reader.blob()))
        case 11:
            self = .useAppPassword(Array(try reader.blob()), device: try reader.string())
        case 12: self = .link(try ExternalIdentity(from: &reader), byUser: false)
        case 13: self = .unlink(try ExternalIdentity(from: &reader))
        case 14: self = .approve(try ExpiringName(from: &reader))
        case 16: self = .link(try ExternalIdentity(from: &reader), byUser: true)
        case 17: self = .signOutDevices
        case 18: self = .discardAppPassword(Array(try reader.blob()))
        case 160:
            let status = try IdentityStatus(from: &reader)
            let expected: WallTime? = try reader.bool() ? try reader.wallTime() : nil
            self = .setIdentityStatus(status, replacing: expected)
        case let other: throw .unknownKind(UInt64(other))
        }
    }
}

extension Command {
    /// The maximum number of unexpired used challenges, and of unexpired approvals, for one
    /// account.
    static let factorNamesMax = 100
}

/// The errors for the limits of an account. The web pages recognise and translate them.
extension MatrixError {
    package static let tooManyPasskeys = accountLimit(Factors.passkeysMax, "passkeys")
    package static let tooManyAppPasswords = accountLimit(Factors.appPasswordsMax, "app passwords")
    package static let tooManyLinkedAccounts = accountLimit(
        Factors.identitiesMax,
        "linked accounts"
    )

    private static func accountLimit(_ limit: Int, _ items: String) -> MatrixError {
        MatrixError(
            .limitExceeded,
            "An account may have at most \(limit) \(items). Remove one first.",
            status: 400
        )
    }
}
