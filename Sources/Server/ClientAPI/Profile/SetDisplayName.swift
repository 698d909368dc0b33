import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Reading

/// `PUT /_matrix/client/v3/profile/{userId}/displayname`
/// <https://spec.matrix.org/v1.15/client-server-api/#put_matrixclientv3profileuseriddisplayname>
extension Endpoint {
    static let setDisplayName = Endpoint(
        .put,
        "/profile/{userId}/displayname",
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
    /// Changes the caller's profile; it reaches every joined room by the outbox.
    func editProfile(_ edit: (inout Profile) -> Void) async throws {
        try await gateway.replacing {
            let account = try await ownAccount()
            let stored = try account.storedProfile()
            var profile = stored.value
            edit(&profile)
            guard profile != stored.value else { return }
            guard profile.encoded.count <= Profile.bytesMax else {
                throw MatrixError(.profileTooLarge, "A profile must not be larger than 64 KiB")
            }
            let isSeen = profile.face != stored.value.face
            if isSeen {
                // It is an event in each room that they are in.
                let rooms = try account.joinedRoomCount()
                try gateway.limit(.bytesPerDay, user, cost: Double(rooms * Command.bytesAround))
            }
            try await perform(
                .setProfile(
                    SetProfile(userID: user, profile, isSeen: isSeen, replacing: stored.index)
                ),
                in: session.partition
            )
        }
    }
}
