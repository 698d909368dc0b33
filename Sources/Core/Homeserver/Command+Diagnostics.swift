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
    package var account: String? {
        switch self {
        case .audited(let command): command.draft.act.actor ?? command.action.account
        case .createRoom(let command): command.creator.userID
        case .sendEvent(let command): command.sender
        case .sendToDevice(let command): command.sender
        case .claimKeys(let command): command.claimant
        case .reserveAlias(let command): command.creator
        case .spendLoginToken(let command): command.device?.userID
        case .spendCode(let command): command.device.userID
        case .approveDeskCode(let command): command.approval.userID
        case .openDeskLogin(let command): command.approval.userID
        case .confirmed(let command): command.userID
        case .publishRoom(let command): command.userID
        case .reportContent(let command): command.userID
        case .createAccount(let command): command.userID
        case .changePassword(let command): command.userID
        case .revokeCredentials(let command): command.userID
        case .deactivateAccount(let command): command.userID
        case .setProfile(let command): command.userID
        case .issueLoginToken(let command): command.userID
        case .addDevice(let command): command.userID
        case .renameDevice(let command): command.userID
        case .removeDevices(let command): command.userID
        case .takeUpRenewal(let command): command.userID
        case .setAccountData(let command): command.userID
        case .storeFilter(let command): command.userID
        case .forgetRoom(let command): command.userID
        case .issueOpenIDToken(let command): command.userID
        case .changeFactors(let command): command.userID
        case .createForeignAccount(let command): command.userID
        case .endPageSessions(let command): command.userID
        case .uploadKeys(let command): command.userID
        case .takeToDevice(let command): command.userID
        case .setCrossSigningKeys(let command): command.userID
        case .addSignatures(let command): command.userID
        case .setKeyBackup(let command): command.userID
        case .backUpKeys(let command): command.userID
        case .setDehydratedDevice(let command): command.userID
        case .awaitMedia(let command): command.userID
        case .storeMedia(let command): command.userID
        case .setPusher(let command): command.userID
        case .closeDeskLogin(let command): command.userID
        case .closeReport, .lockAccount, .setRole, .advanceErasure, .setForeignAccount,
            .removeMedia, .quarantineMedia, .notePushed, .removeAlias, .moveAlias, .createKeys,
            .destroyKeys, .restateKeys, .noteActs, .signCheckpoint, .beginMonth, .setAuditMemo,
            .countFailures, .deliverMessage, .acknowledgeOutbox, .changeNode, .changeList,
            .confirmList, .setJoinToken, .setBackupPlan, .recordDrill, .admitNode, .appendRecord:
            nil
        }
    }
}
