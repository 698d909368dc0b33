package import MatrixModel
import Primitives

/// One thing that happens to an account's factors. Those that use one refuse it where it was used before.
package enum FactorChange: Sendable, Hashable {
    /// Takes the place of the one there is. Its first code was checked.
    case setAuthenticator(Factors.Authenticator)
    case removeAuthenticator
    /// A right code of the 30 seconds with this number since 1970.
    case useAuthenticator(step: UInt64)
    case addPasskey(Factors.Passkey)
    case removePasskey([UInt8])
    /// A right answer to a question that holds for so long.
    case usePasskey([UInt8], signCount: UInt32, question: ExpiringName)
    /// Takes the place of all there are.
    case setRecoveryCodes([[UInt8]])
    case useRecoveryCode([UInt8])
    case addAppPassword(Factors.AppPassword)
    /// Logs out what it logged in.
    case removeAppPassword([UInt8])
    case useAppPassword([UInt8], device: DeviceID)
    /// Adds a provider link. An administrator's rescue or reset removes it again if `byUser` is set.
    case link(ForeignIdentity, byUser: Bool)
    case unlink(ForeignIdentity)
    case approve(ExpiringName)

    /// Says why not, where it cannot be.
    func apply(to factors: inout Factors, at now: WallTime) -> MatrixError? {
        let used = MatrixError.forbidden(
            "This credential has already been used or does not belong to this account"
        )
        func full(_ count: Int, _ limit: Int, _ what: String) -> MatrixError? {
            count < limit
                ? nil
                : MatrixError(
                    .limitExceeded,
                    "An account may have at most \(limit) \(what). Remove one first.",
                    status: 400
                )
        }
        switch self {
        case .setAuthenticator(let new): factors.authenticator = new
        case .removeAuthenticator: factors.authenticator = nil
        case .useAuthenticator(let step):
            guard let last = factors.authenticator?.lastStep, step > last else { return used }
            factors.authenticator?.lastStep = step
        case .addPasskey(let new):
            if let error = full(factors.passkeys.count, Factors.passkeysMax, "passkeys") {
                return error
            }
            guard !factors.passkeys.contains(where: { $0.id == new.id }) else {
                return .invalidParam("This passkey is already registered")
            }
            factors.passkeys.append(new)
        case .removePasskey(let id): factors.passkeys.removeAll { $0.id == id }
        case .usePasskey(let id, let count, let question):
            factors.answered = factors.answered.alive(at: now)
            guard let place = factors.passkeys.firstIndex(where: { $0.id == id }),
                count > factors.passkeys[place].signCount
                    || count == 0 && factors.passkeys[place].signCount == 0,
                question.expiresAt > now, !factors.answered.contains(question.name)
            else { return used }
            // Each rests on a password that was typed a few minutes ago.
            guard factors.answered.count < Command.factorNamesMax else {
                return .limitExceeded(retryAfterMilliseconds: 60_000)
            }
            factors.passkeys[place].signCount = count
            factors.answered.append(question)
        case .setRecoveryCodes(let new): factors.recoveryCodes = new
        case .useRecoveryCode(let code):
            guard factors.recoveryCodes.contains(code) else { return used }
            factors.recoveryCodes.removeAll { $0 == code }
        case .addAppPassword(let new):
            factors.appPasswords.removeAll { !$0.holds(at: now) && $0.devices.isEmpty }
            let count = factors.appPasswords.count
            if let error = full(count, Factors.appPasswordsMax, "app passwords") { return error }
            factors.appPasswords.append(new)
        case .removeAppPassword(let mac): factors.appPasswords.removeAll { $0.mac == mac }
        case .useAppPassword(let mac, let device):
            guard
                let place = factors.appPasswords.firstIndex(where: {
                    $0.mac == mac && $0.holds(at: now)
                })
            else { return used }
            // A device goes with the password that it used last.
            for other in factors.appPasswords.indices {
                factors.appPasswords[other].devices.removeAll { $0 == device }
            }
            factors.appPasswords[place].devices.append(device)
        case .link(let new, let byUser):
            guard !factors.identities.contains(new) else { return nil }
            let count = factors.identities.count
            if let error = full(count, Factors.identitiesMax, "linked accounts") { return error }
            factors.identities.append(new)
            if byUser { factors.userLinks.append(new) }
        case .unlink(let old):
            factors.identities.removeAll { $0 == old }
            factors.userLinks.removeAll { $0 == old }
        case .approve(let new):
            factors.approvals = factors.approvals.alive(at: now).filter { $0.name != new.name }
            guard factors.approvals.count < Command.factorNamesMax else {
                return .limitExceeded(retryAfterMilliseconds: 60_000)
            }
            factors.approvals.append(new)
        }
        return nil
    }

    // MARK: As bytes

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
        case .usePasskey(let id, let count, let question):
            writer.u8(6)
            writer.blob(id)
            writer.u32(count)
            question.encode(into: &writer)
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
                question: try ExpiringName(from: &reader)
            )
        case 7: self = .setRecoveryCodes(try reader.blobs())
        case 8: self = .useRecoveryCode(Array(try reader.blob()))
        case 9: self = .addAppPassword(try .init(from: &reader))
        case 10: self = .removeAppPassword(Array(try reader.blob()))
        case 11:
            self = .useAppPassword(Array(try reader.blob()), device: try reader.string())
        case 12: self = .link(try ForeignIdentity(from: &reader), byUser: false)
        case 13: self = .unlink(try ForeignIdentity(from: &reader))
        case 14: self = .approve(try ExpiringName(from: &reader))
        case 16: self = .link(try ForeignIdentity(from: &reader), byUser: true)
        case let other: throw .unknownKind(UInt64(other))
        }
    }
}

extension Command {
    /// Of one account's names that expire, at one time.
    static let factorNamesMax = 100
}
