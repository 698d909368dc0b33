import GatewayCore
import Homeserver

extension Endpoint {
    /// Every endpoint, grouped by the permission that it requires and its rule for external accounts.
    /// `Specs/Reference/MatrixCoverage.md` is generated from the endpoints' declarations.
    static let groups: [EndpointTable<ClientServices>.Group] = [
        (.discover, .unrestricted, [versions, wellKnown, wellKnownSupport]),
        (.discover, .ownRoom, [getAlias, getListing]),
        (.discover, .contact, [getProfile, getProfileField]),
        (.discover, .filtered, [publicRooms]),
        (.login, .unrestricted, authentication), (.login, .refused, otherCredentials),
        (.chat, .unrestricted, services), (.chat, .unrestricted, sessions),
        (.chat, .unrestricted, accounts), (.chat, .unrestricted, profiles),
        (.chat, .unrestricted, ownMemberships), (.chat, .unrestricted, userData),
        (.chat, .unrestricted, pushRules), (.chat, .unrestricted, deviceKeys),
        (.chat, .unrestricted, keyBackups), (.chat, .unrestricted, media),
        (.chat, .ownRoom, rooms), (.chat, .ownRoom, timelines), (.chat, .ownRoom, reading),
        (.chat, .contact, [getPresence, reportUser]),
        (.chat, .filtered, searches),
        (.chat, .filtered, [createRoom, queryKeys, claimKeys, sendToDevice, uploadSignatures]),
        (.chat, .refused, [invite, knock, upgradeRoom, setAlias, deleteAlias, setListing]),
        // A preview can show a page of the organisation's internal network.
        (.chat, .refused, [previewURL, pingAppService]),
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
        capabilities, turnServer, thirdPartyIDs, rtcTransports, getDelayedEvents, getDelayedEvent,
        retentionConfiguration,
    ]

    private static let sessions: [Endpoint] = [
        loginToken, logout, logoutAll, whoAmI, requestOpenIDToken,
    ]

    private static let accounts: [Endpoint] = [
        changePassword, deactivate,
        devices, getDevice, renameDevice, deleteDevice, deleteDevices,
    ]

    private static let profiles: [Endpoint] = [
        setDisplayName, setAvatar, setProfileField, deleteProfileField, setPresence,
    ]

    private static let ownMemberships: [Endpoint] = [
        sync, slidingSync, joinedRooms, mutualRooms, olderMutualRooms, forget,
    ]

    private static let rooms: [Endpoint] = [
        joinByAlias, join, leave, kick, ban, unban, roomSummary, olderRoomSummary, hierarchy,
        roomAliases,
    ]

    private static let timelines: [Endpoint] = [
        sendMessageEvent, redact, setState, setStateWithoutKey, getState,
        getStateWithoutKey, getWholeState, getEvent, getContext, getMessages, getMembers,
        getJoinedMembers, eventAtTime, reportRoom, reportEvent, relations,
        relationsOfKind, relationsOfType, threads, scheduleDelayedEvent,
    ]

    private static let searches: [Endpoint] = [
        searchPublicRooms, searchUsers, searchMessages, thirdPartyProtocols, thirdPartyProtocol,
        thirdPartyRooms, thirdPartyProtocolRooms, thirdPartyUsers, thirdPartyProtocolUsers,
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
        uploadKeys, keyChanges, uploadCrossSigningKeys, setDehydratedDevice, getDehydratedDevice,
        deleteDehydratedDevice,
        dehydratedMessages, getDehydratedMessages,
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
