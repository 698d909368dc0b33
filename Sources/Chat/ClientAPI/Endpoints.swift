import GatewayCore
import Homeserver

extension Endpoint {
    /// Every endpoint, grouped by the permission that it requires.
    /// `Specs/Reference/MatrixCoverage.md` is generated from the endpoints' declarations.
    static let byAction: [(action: AccessAction, endpoints: [Endpoint])] = [
        (.discover, discovery), (.login, authentication), (.login, otherCredentials),
        (.chat, services), (.chat, sessions), (.chat, accounts), (.chat, profiles), (.chat, rooms),
        (.chat, timelines), (.chat, directory), (.chat, reading), (.chat, userData),
        (.chat, pushRules), (.chat, deviceKeys), (.chat, keyBackups), (.chat, media),
    ]

    private static let discovery: [Endpoint] = [
        versions, wellKnown, wellKnownSupport, getAlias, getListing, publicRooms, getProfile,
        getProfileField,
    ]

    private static let authentication: [Endpoint] = [
        loginFlows, login, refresh, getOpenIDUser, register, registerAvailable,
        registrationTokenValidity,
    ]

    /// These endpoints take a credential that is not a Matrix token.
    private static let otherCredentials: [Endpoint] = [
        getLock, setLock, getSuspension, setSuspension, whois, updateDelayedEvent,
        olderUpdateDelayedEvent,
    ]

    private static let services: [Endpoint] = [
        capabilities, turnServer, thirdPartyIDs, thirdPartyProtocols,
        thirdPartyProtocol, thirdPartyRooms, thirdPartyProtocolRooms, thirdPartyUsers,
        thirdPartyProtocolUsers, pingAppService, rtcTransports, getDelayedEvents,
    ]

    private static let sessions: [Endpoint] = [
        loginToken, logout, logoutAll, whoAmI, requestOpenIDToken,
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
        relationsOfKind, relationsOfType, threads, searchMessages,
    ]

    private static let directory: [Endpoint] = [
        setAlias, deleteAlias, roomAliases, setListing,
        searchPublicRooms, searchUsers,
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
        dehydratedMessages, getDehydratedMessages,
    ]

    private static let media: [Endpoint] = [
        mediaConfig, uploadMedia, createMedia, uploadToMedia, downloadMedia, downloadNamedMedia,
        getThumbnail, previewURL,
    ]

    private static let keyBackups: [Endpoint] = [
        createKeyBackup, newestKeyBackup, getKeyBackup, changeKeyBackup, deleteKeyBackup,
        putAllKeys, putRoomKeys, putKey, getAllKeys, getRoomKeys, getKey, deleteAllKeys,
        deleteRoomKeys, deleteKey,
    ]
}
