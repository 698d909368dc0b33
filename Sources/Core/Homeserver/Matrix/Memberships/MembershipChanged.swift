package import Primitives
import Projections

extension MembershipChanged {
    package var restoreRule: RestoreRule { .followRoom(self) }
    package var recoveryRule: RecoveryRule { .reconciled }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let key = rows.keys.membership(userID, roomID)
        let before = try rows[key]
        let isJoining = membership == "join" && before?.membership != "join"
        let row = MembershipRow(
            index: place.index,
            entered: isJoining ? place.index : before?.entered ?? .zero,
            membership: membership,
            previous: before?.membership ?? "",
            eventID: eventID,
            sender: sender,
            roomPartition: PartitionID(roomPartition),
            position: StreamPosition(position),
            isForgotten: false,
            isDirect: isDirect,
            strippedState: strippedState
        )
        rows.put(key, row)
        // The room has already reported this change, but possibly before a reader loaded the user's
        // rooms from this partition.
        rows.notify(.membership(userID: userID, roomID: roomID, membership: membership))
        rows.notify(.user(userID: userID, .memberships))
    }

    /// No scope is needed, because the message overwrites the membership regardless of its previous
    /// value. A new display name produces one message from every room, and if they were serialised,
    /// each would wait for its own disk sync.
    package var scopes: [ByteString] { [] }
    package var scopesChanged: [ByteString] { [MembershipRow.scope(of: userID)] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        if let home = decider.forwardingTarget(userID) {
            return .replaced([MembershipForwarded(self, at: context.logTime).queued(for: home)])
        }
        // The gateway may have read the account before its deactivation. The deactivation did not
        // know this room, so the user must leave it now.
        if ["join", "invite", "knock"].contains(membership),
            let account = try decider.rows.account(userID), account.isDeactivated
        {
            let leave = LeaveRequested(userID: userID, roomID: roomID, userKeyID: account.keyID)
            return .replaced([
                .membershipChanged(self), leave.queued(for: PartitionID(roomPartition)),
            ])
        }
        func isIn(_ membership: String) -> Bool { ["join", "invite"].contains(membership) }
        // Other members queried the user's devices when the room admitted the user. Later device
        // changes were not sent to this room, because the account did not yet know of the
        // membership.
        guard isIn(membership),
            try !isIn(decider.rows.membership(userID, roomID)?.membership ?? "")
        else { return .recorded }
        let changed = try decider.rows.counter(decider.rows.keys.keyUpdates(userID, of: userID))
        // A message from another region can have waited through a network cut of any length.
        let isDistant = decider.map.areDistant(PartitionID(roomPartition), decider.partition)
        let isRecent =
            changed > 0 && (isDistant || context.nextIndex.raw - changed < Self.recentEntryCount)
        // An in-flight change to the account may affect its devices.
        guard isRecent || decider.busyScopes[ByteString(userID)] != nil else { return .recorded }
        let notification = DeviceListChanged(userID: userID, roomID: roomID)
        return .replaced([
            .membershipChanged(self), notification.queued(for: PartitionID(roomPartition)),
        ])
    }

    /// The number of log entries for which a key update counts as recent, which is a few seconds on
    /// the busiest partition. A room's message can be delayed while its leader changes.
    private static let recentEntryCount: UInt64 = 200_000
}
