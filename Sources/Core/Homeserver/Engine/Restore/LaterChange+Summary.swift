extension LaterChange.Kind {
    /// The description of the kind in the generated reference, with the exceptions to `outcome`.
    package var summary: String {
        switch self {
        case .account: "A new account."
        case .room: "A new room."
        case .message: "A new message."
        case .upload: "A new file."
        case .membership: "A join, an invitation, a knock or a new profile in a room."
        case .leave:
            """
            A user's own departure or a declined invitation, which is kept unless the user has \
            joined the room or its replacement again. The departures after a deactivation are \
            undone, unless the account was reactivated and neither change is discarded. So are \
            those from an erased room that `--restore-keys-as-of` restores.
            """
        case .roomState:
            """
            A change of a room's state or its removal from the directory. Join rules, history \
            visibility, guest access, encryption and power levels get the stricter of the restored \
            and the latest value, and an archived room stays archived. If the restore undoes a room \
            upgrade, the changes in the new room also apply to the old room. Other state is undone, \
            but a room name, an avatar or another shared setting whose sender is erased gets its \
            next value, which is usually the server's copy.
            """
        case .erasure:
            """
            The erasure of a user or a room. `--restore-keys-as-of` undoes it, but an erased user \
            stays deactivated. A pending erasure is dropped if the restore undoes the creation of \
            the account.
            """
        case .purge: "The deletion of files. `--restore-keys-as-of` undoes it."
        case .deactivation:
            """
            A deactivation. The account is locked and signed out, and keeps its password, rooms \
            and key backup. It stays deactivated if it is erased or its erasure is pending.
            """
        case .reactivation:
            """
            A reactivation, which is kept only if the deactivation also followed the restore \
            point. The account has no credentials or email address, and has left its earlier \
            rooms. Discard the reactivation to restore the rooms, the password and second factors, \
            and to undo all later changes of these credentials.
            """
        case .lock: "The start or end of a lock or a suspension."
        case .credentials:
            """
            A new password, a sign-out of all devices, or a change or use of second factors, app \
            passwords or linked identities. Discarding one also discards the account's further \
            changes of this kind, which can contain an attacker's credentials.
            """
        case .signOut: "A sign-out of selected devices."
        case .email:
            """
            A change or a block of an email address, or an unsubscription from the digest. After a \
            change, the account has neither address. A block and an unsubscription remain.
            """
        case .pusher: "The removal of a pusher."
        case .delayedEvent:
            "The cancellation or delivery of a delayed event. The event is not sent again."
        case .role: "A change of an account's role, kind or expiry date."
        case .group: "A change of a group, its members or its links."
        case .ipRules: "A change of the IP rules."
        case .policy: "A change of a security policy."
        case .integration: "A change of an integration."
        case .hold: "A change of a legal hold."
        case .ban:
            """
            A ban, which is kept unless the user has joined again. If the restore undoes a room \
            upgrade, the bans and removals in the new room apply to the old room, without their \
            reasons. They apply to a moderator only if the sender has a higher power level in the \
            old room.
            """
        case .unban:
            """
            The end of a ban, which is kept only if the ban also followed the restore point. The \
            user is then neither banned nor a member.
            """
        case .removal:
            "A kick or a withdrawn invitation, which is kept unless the user has joined again."
        case .redaction:
            """
            A redaction, which is kept unless its target defines a rule of the restored room, such \
            as the power levels.
            """
        case .quarantine: "The quarantine of a file."
        case .release:
            """
            The end of a quarantine, which is kept only if the quarantine also followed the \
            restore point.
            """
        }
    }
}

extension LaterChangeSummary.Outcome {
    /// The description of the outcome in the generated reference.
    package var summary: String {
        switch self {
        case .kept: "The change is applied again, unless a further change has replaced it."
        case .locked: "The account is locked instead of deactivated."
        case .narrowed: "Only the restrictions that the change adds are kept."
        case .undone: "The restored server does not have the change."
        case .discarded:
            """
            The change is undone because of `--discard`, and so are the sign-outs that it caused. \
            A change of locks, power levels, a role, the IP rules or an integration stores the whole \
            new state, so a later change by another actor can still include the discarded one.
            """
        }
    }
}
