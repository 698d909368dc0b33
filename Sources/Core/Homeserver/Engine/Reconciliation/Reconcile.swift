package import Primitives

extension Reconcile {
    package static var storesResult: Bool { false }
    package static var isUrgent: Bool { true }
    /// The maximum number of device list changes in one command.
    static let deviceListsMax = 256

    package var isAllowedOnLowDisk: Bool { true }

    package var scopes: [ByteString] {
        switch repair {
        case .rewindPushers(let user, _), .rewindDelivery(let user, _, _), .signOut(let user, _),
            .retire(let user, _), .leaveLostRoom(let user, _):
            MembershipRow.scopes(ofDevicesOf: user) + [SetPusher.scope(of: user)]
        case .deactivate(let command): command.scopes
        case .removeAlias(let alias, _): [ByteString(alias)]
        case .placeHold(let room): [SetLegalHold.scope(of: room)]
        case .exclude, .resendMembership, .announce: []
        case .finish: [Self.finishScope]
        }
    }

    static var finishScope: ByteString { "reconciliation" }
}
