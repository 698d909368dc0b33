import Configuration
import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// `PUT /_matrix/client/v3/profile/{userId}/displayname`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3profileuseriddisplayname>
extension Endpoint {
    static let setDisplayName = Endpoint(
        .put,
        "/profile/{userId}/displayname",
        by: .userOrService,
        counts: .request,
        rate: .profile
    ) { call in
        _ = try call.ownUser()
        let name = try call.body().text("displayname")
        try call.settings.checkProfile(displayName: name)
        try await call.editProfile { $0.displayName = name.flatMap { $0.isEmpty ? nil : $0 } }
        return .empty
    }
}

extension Call {
    /// Changes the caller's profile. The outbox propagates the change to every joined room.
    func editProfile(_ edit: (inout Profile) -> Void) async throws {
        try await gateway.retryingOnConflict {
            let account = try await ownAccount()
            let stored = try account.storedProfile()
            var profile = stored.value
            edit(&profile)
            guard profile != stored.value else { return }
            if profile.displayName != stored.value.displayName {
                try require(\.changeNames, to: "change display names")
            }
            guard profile.encoded.count <= Profile.bytesMax else {
                throw MatrixError(.profileTooLarge, "A profile must not be larger than 64 KiB")
            }
            let isSeen = profile.memberProfile != stored.value.memberProfile
            if isSeen {
                // The change creates an event in every joined room.
                let rooms = try account.joinedRoomCount()
                try limit(
                    .bytesPerDay,
                    cost: Double(rooms * Command.entryOverheadBytes)
                )
            }
            try await perform(
                .setProfile(
                    SetProfile(userID: user, profile, updatesRooms: isSeen, replacing: stored.index)
                ),
                in: session.partition
            )
        }
    }
}
