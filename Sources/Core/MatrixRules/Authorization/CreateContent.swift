package import MatrixModel

/// The fields of a room's `m.room.create` event that the rules need. They never change, so they are
/// decoded once.
package struct CreateContent: Equatable, Sendable {
    package let version: RoomVersion
    package let sender: UserID
    /// The room's creator. Up to room version 10 it is taken from the content, and later it is the
    /// sender.
    package let creator: UserID
    /// The creators other than the sender. Empty before room version 12, where the key has no
    /// meaning.
    package let additionalCreators: [UserID]
    private let additionalCreatorSet: Set<UserID>
    /// The value of `m.federate`. If false, only users of the creator's server may participate.
    package let isFederated: Bool
    /// The room's `type`, such as `m.space`.
    package let roomType: String?
    /// The room this one replaces.
    package let predecessor: RoomID?

    package init(
        version: RoomVersion,
        sender: UserID,
        creator: UserID? = nil,
        additionalCreators: [UserID] = [],
        isFederated: Bool = true,
        roomType: String? = nil,
        predecessor: RoomID? = nil
    ) {
        self.version = version
        self.sender = sender
        self.creator = creator ?? sender
        self.additionalCreators = version.creatorsAreAboveLevels ? additionalCreators : []
        additionalCreatorSet = Set(self.additionalCreators)
        self.isFederated = isFederated
        self.roomType = roomType
        self.predecessor = predecessor
    }

    /// Returns whether the user is the creator or an additional creator.
    package func isCreator(_ user: UserID) -> Bool {
        user == creator || additionalCreatorSet.contains(user)
    }

    package func hasInfinitePower(_ user: UserID) -> Bool {
        version.creatorsAreAboveLevels && isCreator(user)
    }
}

extension CreateContent {
    /// Decodes the content of a create event according to rules 1.3 and 1.4. Rule 1.4 requires
    /// `creator` up to room version 10, and a valid `additional_creators` list from version 12.
    package init(_ content: JSONView?, sender: UserID) throws(AuthorizationDenial) {
        // A missing key means room version 1.
        guard let versionString = content?["room_version"].map(\.string) ?? "1",
            let version = RoomVersion(rawValue: versionString)
        else {
            throw .createRoomVersion
        }
        var creator: UserID?
        if version.createNamesCreator {
            guard let name = content?["creator"]?.string else { throw .createCreator }
            creator = UserID(trusted: name)
        }
        var creators: [UserID] = []
        if version.creatorsAreAboveLevels, let list = content?["additional_creators"] {
            guard list.isArray else { throw .createAdditionalCreators }
            var seen: Set = [sender]
            for entry in list.elements {
                guard let text = entry.string, let user = UserID(text) else {
                    throw .createAdditionalCreators
                }
                if seen.insert(user).inserted { creators.append(user) }
            }
        }
        self.init(
            version: version,
            sender: sender,
            creator: creator,
            additionalCreators: creators,
            isFederated: content?["m.federate"]?.bool ?? true,
            roomType: content?["type"]?.string,
            predecessor: content?["predecessor"]?["room_id"]?.string.flatMap { RoomID($0) }
        )
    }
}
