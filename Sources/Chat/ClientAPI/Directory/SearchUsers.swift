import GatewayCore
import HTTPService
import MatrixModel
import Queries

/// `POST /_matrix/client/v3/user_directory/search`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3user_directorysearch>
extension Endpoint {
    static let searchUsers = Endpoint(
        .post,
        "/user_directory/search",
        by: .userOrService,
        counts: .request,
        options: [.whileSuspended, .localReads]
    ) { call in
        let body = try call.body()
        let term = try body.requiredText("search_term")
        let limit = try body.integer("limit")
        guard limit ?? 1 > 0 else {
            throw MatrixError.invalidParam("limit must be a positive integer")
        }
        let isVisible = try await call.userFilter()
        return Reply(
            try await call.latestOfAll()
                .users(named: term, limit: limit.map { Int(clamping: $0) }, where: isVisible)
        )
    }
}

/// `GET /_matrix/client/v1/mutual_rooms`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv1mutual_rooms>
extension Endpoint {
    static let mutualRooms = Endpoint(
        .get,
        "/mutual_rooms",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        try await call.mutualRooms(from: call.request.query("from"), tokenName: "next_batch")
    }

    /// The unstable form, which is the only one that matrix-js-sdk 42 uses.
    static let olderMutualRooms = Endpoint(
        .get,
        "/user/mutual_rooms",
        prefixes: ["/_matrix/client/unstable/uk.half-shot.msc2666"],
        by: .userOrService,
        counts: .request,
        options: .localReads
    ) { call in
        let token = call.request.query("batch_token")
        return try await call.mutualRooms(from: token, tokenName: "next_batch_token")
    }
}

extension Call {
    fileprivate func mutualRooms(from token: String?, tokenName: StaticString) async throws -> Reply
    {
        guard let text = request.query("user_id") else { throw MatrixError.missingParam("user_id") }
        guard let other = UserID(text), other != user else {
            throw MatrixError.invalidParam("user_id must be the ID of another user")
        }
        return Reply(
            try await latest(user, other)
                .mutualRooms(with: other, from: token, tokenName: tokenName, by: requester)
        )
    }
}
