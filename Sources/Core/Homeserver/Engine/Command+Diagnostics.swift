import MatrixModel
package import Primitives

/// The type name and the issuing account of a command, for diagnostics.
extension Command.Action {
    /// The name of the command's type, such as `SendToDevice`.
    package var typeName: String {
        switch self {
        case .audited(let command): command.action.typeName
        case .confirmed(let command): command.action.typeName
        default: "\(type(of: payload))"
        }
    }

    /// The account that issued the command, or nil if the command does not identify one.
    package var account: ByteString? {
        switch self {
        case .audited(let command): command.draft.event.actor ?? command.action.account
        case .createRoom(let command): ByteString(command.creator.userID)
        case .sendEvent(let command): ByteString(command.sender)
        case .sendToDevice(let command): ByteString(command.sender)
        case .claimKeys(let command): command.claimant.map { ByteString($0) }
        case .reserveAlias(let command): ByteString(command.creator)
        case .spendLoginToken(let command): command.device.map { ByteString($0.userID) }
        case .spendCode(let command): ByteString(command.device.userID)
        case .approveDeviceCode(let command): ByteString(command.approval.userID)
        case .openCLILogin(let command): ByteString(command.approval.userID)
        case .confirmed(let command): ByteString(command.userID)
        case .publishRoom(let command): ByteString(command.userID)
        case .reportContent(let command): ByteString(command.userID)
        case .createAccount(let command): ByteString(command.userID)
        case .changePassword(let command): ByteString(command.userID)
        case .revokeCredentials(let command): ByteString(command.userID)
        case .deactivateAccount(let command): ByteString(command.userID)
        case .setProfile(let command): ByteString(command.userID)
        case .issueLoginToken(let command): ByteString(command.userID)
        case .addDevice(let command): ByteString(command.userID)
        case .renameDevice(let command): ByteString(command.userID)
        case .removeDevices(let command): ByteString(command.userID)
        case .confirmRefresh(let command): ByteString(command.userID)
        case .setAccountData(let command): ByteString(command.userID)
        case .storeFilter(let command): ByteString(command.userID)
        case .forgetRoom(let command): ByteString(command.userID)
        case .issueOpenIDToken(let command): ByteString(command.userID)
        case .changeFactors(let command): ByteString(command.userID)
        case .createExternalAccount(let command): ByteString(command.userID)
        case .endBrowserSessions(let command): ByteString(command.userID)
        case .uploadKeys(let command): ByteString(command.userID)
        case .takeToDevice(let command): ByteString(command.userID)
        case .setCrossSigningKeys(let command): ByteString(command.userID)
        case .addSignatures(let command): ByteString(command.userID)
        case .setKeyBackup(let command): ByteString(command.userID)
        case .backUpKeys(let command): ByteString(command.userID)
        case .setDehydratedDevice(let command): ByteString(command.userID)
        case .awaitMedia(let command): ByteString(command.userID)
        case .storeMedia(let command): ByteString(command.userID)
        case .setPusher(let command): ByteString(command.userID)
        case .closeCLILogin(let command): ByteString(command.userID)
        case .closeReport, .lockAccount, .setRole, .advanceErasure, .setExternalAccount,
            .removeMedia, .quarantineMedia, .notePushed, .removeAlias, .moveAlias, .createKeys,
            .destroyKeys, .rewrapKeys, .recordAuditEvents, .signCheckpoint, .beginAuditMonth,
            .setAuditMetadata,
            .countLoginFailures, .deliverMessage, .acknowledgeOutbox, .changeNode, .changeIPRules,
            .confirmIPRules, .setJoinToken, .setBackupPlan, .recordDrill, .admitNode, .appendRecord:
            nil
        }
    }
}
