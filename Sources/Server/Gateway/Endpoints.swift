import Homeserver

extension Endpoint {
    /// Every endpoint; `Specs/Reference/MatrixCoverage.md` is written from them. A path that is not here is
    /// answered 404 M_UNRECOGNIZED, another method on one of these paths 405.
    static let all: [Endpoint] = byAction.flatMap(\.endpoints)

    /// What is served: no endpoint without its action.
    static let byAction: [(action: AccessAction, endpoints: [Endpoint])] = [
        (.discover, discovery), (.login, entrances), (.login, oauth), (.login, pages),
        (.chat, services), (.chat, sessions), (.chat, accounts), (.chat, profiles), (.chat, rooms),
        (.chat, timelines), (.chat, directory), (.chat, reading), (.chat, userData),
        (.chat, pushRules), (.chat, deviceKeys), (.chat, keyBackups), (.chat, media),
    ]

    private static let discovery: [Endpoint] = [
        versions, wellKnown, getAlias, getListing, publicRooms, getProfile, getProfileField,
    ]

    private static let entrances: [Endpoint] = [
        loginFlows, login, refresh, getOpenIDUser, register, registerAvailable,
        registrationTokenValidity,
    ]

    private static let services: [Endpoint] = [
        capabilities, turnServer, thirdPartyIDs, thirdPartyProtocols,
        thirdPartyRooms, thirdPartyPeople,
    ]

    private static let sessions: [Endpoint] = [
        loginToken, logout, logoutAll, whoAmI, requestOpenIDToken,
    ]

    private static let oauth: [Endpoint] = [
        authMetadata, openIDConfiguration, openIDKeys, registerClient, oauthToken, revokeToken,
        deviceAuthorization, deskPage,
    ]

    private static let pages: [Endpoint] = [
        loginPage, loginForm, registrationForm, singleSignOn, namedSingleSignOn, olderLoginPage,
        confirmationPage, confirmPage, accountPage, accountForm, personalLink, personalLinkForm,
        toProvider, fromProvider, afterProvider, providerLogout,
    ]

    private static let accounts: [Endpoint] = [
        changePassword, deactivate,
        devices, getDevice, renameDevice, deleteDevice, deleteDevices,
    ]

    private static let profiles: [Endpoint] = [
        setDisplayName, setAvatar, setProfileField, deleteProfileField,
        getPresence, setPresence,
    ]

    private static let rooms: [Endpoint] = [
        createRoom, joinByAlias, join, invite, leave, kick, ban, unban, knock, forget,
        joinedRooms, upgradeRoom, roomSummary, olderRoomSummary, hierarchy, mutualRooms,
    ]

    private static let timelines: [Endpoint] = [
        sync, slidingSync, sendMessageEvent, redact, setState, setStateWithoutKey, getState,
        getStateWithoutKey, getWholeState, getEvent, getContext, getMessages, getMembers,
        getJoinedMembers, eventAtTime, reportRoom, reportEvent, reportUser, relations,
        relationsOfKind, relationsOfType, threads,
    ]

    private static let directory: [Endpoint] = [
        setAlias, deleteAlias, roomAliases, setListing,
        searchPublicRooms, searchPeople,
    ]

    private static let reading: [Endpoint] = [typing, setReceipt, readMarkers]

    private static let userData: [Endpoint] = [
        setAccountData, setRoomAccountData, getAccountData, getRoomAccountData, getTags, setTag,
        deleteTag, storeFilter, getFilter,
    ]

    private static let pushRules: [Endpoint] = [
        getPushRules, getPushRulesBare, getGlobalPushRules, getPushRule, setPushRule,
        deletePushRule, getPushRuleEnabled, setPushRuleEnabled, getPushRuleActions,
        setPushRuleActions, pushers, setPusher, notifications,
    ]

    private static let deviceKeys: [Endpoint] = [
        uploadKeys, queryKeys, claimKeys, keyChanges, sendToDevice, uploadCrossSigningKeys,
        uploadSignatures, setDehydratedDevice, getDehydratedDevice, deleteDehydratedDevice,
        dehydratedMessages,
    ]

    private static let media: [Endpoint] = [
        mediaConfig, uploadMedia, createMedia, uploadToMedia, downloadMedia, downloadNamedMedia,
        getThumbnail,
    ]

    private static let keyBackups: [Endpoint] = [
        createKeyBackup, newestKeyBackup, getKeyBackup, changeKeyBackup, deleteKeyBackup,
        putAllKeys, putRoomKeys, putKey, getAllKeys, getRoomKeys, getKey, deleteAllKeys,
        deleteRoomKeys, deleteKey,
    ]
}
