import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `/_matrix/client/v3/room_keys/version`
/// <https://spec.matrix.org/v1.19/client-server-api/#server-side-key-backups>
extension Endpoint {
    static let createKeyBackup = Endpoint(
        .post,
        "/room_keys/version",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let version = try await call.setKeyBackup(0, try call.body())
        return Reply(["version": .string(version)])
    }

    static let newestKeyBackup = Endpoint(
        .get,
        "/room_keys/version",
        by: .userOrService,
        counts: .request
    ) { call in
        try await call.describeKeyBackup(nil)
    }

    static let getKeyBackup = Endpoint(
        .get,
        "/room_keys/version/{version}",
        by: .userOrService,
        counts: .request
    ) { call in
        try await call.describeKeyBackup(try call.version(call.path("version")))
    }

    static let changeKeyBackup = Endpoint(
        .put,
        "/room_keys/version/{version}",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let version = try call.version(call.path("version"))
        let body = try call.body()
        guard try body.text("version").map({ $0 == call.path("version") }) ?? true else {
            throw MatrixError.invalidParam(
                "version in the request body must match the version in the path"
            )
        }
        _ = try await call.setKeyBackup(version, body)
        return .empty
    }

    static let deleteKeyBackup = Endpoint(
        .delete,
        "/room_keys/version/{version}",
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let version = try call.version(call.path("version"))
        try await call.perform(
            .setKeyBackup(
                SetKeyBackup(userID: call.user, version: version, algorithm: "", authData: [])
            ),
            in: call.session.partition
        )
        return .empty
    }
}

extension Call {
    /// Parses a backup version, which is a decimal number here and an opaque string to clients.
    func version(_ text: String) throws(MatrixError) -> UInt64 {
        guard let version = UInt64(text), version > 0 else { throw .noKeyBackup }
        return version
    }

    fileprivate func setKeyBackup(
        _ version: UInt64,
        _ body: JSONView
    ) async throws -> String {
        let algorithm = try body.requiredText("algorithm")
        try MatrixError.checkKey(algorithm, "algorithm")
        let authData = Array(try body.requiredObject("auth_data").rawBytes)
        guard authData.count <= PDU.bytesMax else {
            throw MatrixError.tooLarge("auth_data must not be larger than \(PDU.bytesMax) bytes")
        }
        let command = SetKeyBackup(
            userID: user,
            version: version,
            algorithm: ByteString(algorithm),
            authData: authData
        )
        guard
            case .text(let made) = try await perform(.setKeyBackup(command), in: session.partition)
        else { return "" }
        return made
    }

    fileprivate func describeKeyBackup(_ version: UInt64?) async throws -> Reply {
        guard let backup = try await latest(user).keyBackup(of: user, version) else {
            throw MatrixError.noKeyBackup
        }
        return Reply { writer in
            writer.member("algorithm", backup.row.algorithm)
            writer.member("auth_data", raw: backup.row.authData)
            writer.countAndETag(backup)
            writer.member("version", "\(backup.version)")
        }
    }
}

extension JSONWriter {
    /// Writes the fields from which clients detect that another device changed the backup.
    mutating func countAndETag(_ backup: ReadView.KeyBackup) {
        member("count", Int64(clamping: backup.row.count))
        member("etag", "\(backup.row.changes)")
    }
}
