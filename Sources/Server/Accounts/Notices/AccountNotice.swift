package import Homeserver
import MatrixModel
import Primitives

/// What can happen to an account, so that the person hears of it on the devices that they have.
package enum AccountNotice: String, Sendable {
    /// Names the device.
    case newDevice
    case passwordChanged
    case authenticatorAdded, authenticatorRemoved
    /// The first of each pair names what was added.
    case passkeyAdded, passkeyRemoved
    case recoveryCodesMade, recoveryCodeUsed
    case appPasswordMade, appPasswordRemoved
    /// Name who vouches for the person from then on, or no longer.
    case accountLinked, accountUnlinked
    /// Names the device that was logged out for it.
    case oldTokenUsed
    /// Done by an administrator.
    case passwordSet, rescued
    /// To owners; names the command and the Unix user.
    case doneOnMachine
    /// To who could approve it or take it back; names the command that shows it.
    case erasureAsked

    var isAboutServer: Bool { self == .doneOnMachine || self == .erasureAsked }

    var isByAdministrator: Bool { self == .passwordSet || self == .rescued }

    /// Whoever had the account may be logged out by it everywhere: it is there when they are back.
    var waitsForDevices: Bool { isByAdministrator || isAboutServer || self == .oldTokenUsed }

    /// What somebody did to what opens their account, and the name of what it was done to. Nil for what is no news, such
    /// as a right code.
    package static func of(_ change: FactorChange) -> (AccountNotice, name: String?)? {
        switch change {
        case .setAuthenticator: (.authenticatorAdded, nil)
        case .removeAuthenticator: (.authenticatorRemoved, nil)
        case .addPasskey(let passkey): (.passkeyAdded, passkey.name)
        case .removePasskey: (.passkeyRemoved, nil)
        case .setRecoveryCodes(let codes): codes.isEmpty ? nil : (.recoveryCodesMade, nil)
        case .useRecoveryCode: (.recoveryCodeUsed, nil)
        case .addAppPassword(let password): (.appPasswordMade, password.name)
        case .removeAppPassword: (.appPasswordRemoved, nil)
        case .link(let identity, _): (.accountLinked, identity.provider)
        case .unlink(let identity): (.accountUnlinked, identity.provider)
        case .useAuthenticator, .usePasskey, .useAppPassword, .approve: nil
        }
    }
}

/// A notice on its way to its person.
struct NoticeLetter: Sendable {
    let userID: UserID
    let notice: AccountNotice
    /// Of a device or whatever else the notice is about.
    let name: String?
    /// Where the request came from that did it.
    let address: String?
    let time: WallTime
    /// Of that request: for who has no app that said theirs.
    let language: PageLanguage
    /// Sent again under the same ID, it is said once.
    let id: CommandID
}
