import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync

/// `POST /_matrix/client/v3/keys/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysupload>
extension Endpoint {
    static let uploadKeys = Endpoint(
        .post,
        "/keys/upload",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let body = try call.optionalBody()
        let command = UploadKeys(
            userID: call.user,
            deviceID: call.session.deviceID,
            published: try call.identityKeys(body, of: call.session.deviceID),
            oneTime: try body.namedKeys("one_time_keys"),
            fallbacks: try body.fallbackKeys()
        )
        if !command.published.isEmpty,
            try await call.latest(call.user).deviceKeys(of: call.user, command.deviceID)
                != command.published
        {
            try await call.chargeKeyChange()
        }
        // Clients query the remaining key counts by uploading no keys.
        if !command.published.isEmpty || !command.oneTime.isEmpty || !command.fallbacks.isEmpty {
            let result = try await call.perform(.uploadKeys(command), in: call.session.partition)
            if case .text(let name) = result {
                throw MatrixError.invalidParam(
                    "One-time key \(name) already exists with a different value. The other keys were stored."
                )
            }
        }
        let counts = try await call.latest(call.user).keyCounts(of: call.requester)
        return Reply { writer in
            writer.key("one_time_key_counts")
            counts.writeCounts(into: &writer)
        }
    }
}

extension Call {
    /// Charges the rate limits for a key change, which is announced in every room and
    /// causes all members to fetch the keys.
    func chargeKeyChange() async throws {
        try limit(.deviceKeys)
        let rooms = try await ownAccount().joinedRoomCount()
        try limit(.bytesPerDay, cost: Double(rooms * Command.entryOverheadBytes))
    }

    /// Returns a device's signed identity keys as canonical JSON, or no bytes if they are absent.
    func identityKeys(_ body: JSONView, of device: DeviceID) throws(MatrixError) -> [UInt8] {
        guard let keys = try body.object("device_keys") else { return [] }
        guard try UserID(keys.requiredText("user_id")) == user,
            try DeviceID(keys.requiredText("device_id")) == device
        else {
            throw .invalidParam(
                "The user_id and device_id in device_keys must match the logged-in user and device"
            )
        }
        _ = try keys.requiredObject("keys")
        guard keys.rawBytes.count <= identityBytesMax else {
            throw .tooLarge("device_keys must not be larger than \(identityBytesMax) bytes")
        }
        do throws(JSONError) {
            return try keys.canonical(omitting: ["unsigned"])
        } catch {
            throw MatrixError(error)
        }
    }
}

extension JSONView {
    /// The fallback keys of an upload, under the stable and the unstable field name.
    func fallbackKeys() throws(MatrixError) -> [NamedKey] {
        let keys = try namedKeys("fallback_keys") + namedKeys("org.matrix.msc2732.fallback_keys")
        guard keys.count <= 2 * UploadKeys.algorithmsMax else {
            throw .tooLarge("A device may have only one fallback key per algorithm")
        }
        return keys
    }

    /// Parses a field of the form `{"algorithm:id": key}`.
    func namedKeys(_ name: StaticString) throws(MatrixError) -> [NamedKey] {
        guard let keys = try object(name) else { return [] }
        guard keys.count <= UploadKeys.oneTimeMax else {
            throw .tooLarge("\(name) may contain at most \(UploadKeys.oneTimeMax) keys")
        }
        var found: [NamedKey] = []
        for member in keys.members {
            let key = member.key
            try MatrixError.checkKey(key, "A key ID")
            guard key.utf8.contains(UInt8(ascii: ":")),
                member.value.isObject || member.value.string != nil
            else {
                throw .invalidParam("Each key ID in \(name) must have the form \"algorithm:id\"")
            }
            guard member.value.rawBytes.count <= keyBytesMax else {
                throw .tooLarge("A key must not be larger than \(keyBytesMax) bytes")
            }
            do throws(JSONError) {
                found.append(NamedKey(name: ByteString(key), content: try member.value.canonical()))
            } catch {
                throw MatrixError(error)
            }
        }
        return found
    }
}

/// The size limit of a key, which every member of a room may download. Keys are usually a few
/// hundred bytes.
private let keyBytesMax = 4 << 10
private let identityBytesMax = 32 << 10
