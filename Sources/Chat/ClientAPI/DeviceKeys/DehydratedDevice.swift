import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync

/// `/dehydrated_device`: a server-stored device that receives message keys while its user is signed
/// out everywhere. <https://github.com/matrix-org/matrix-spec-proposals/pull/3814>
extension Endpoint {
    private static let unstable = ["/_matrix/client/unstable/org.matrix.msc3814.v1"]

    static let setDehydratedDevice = Endpoint(
        .put,
        "/dehydrated_device",
        prefixes: unstable,
        by: .userOnly,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let body = try call.body()
        let id = DeviceID(try body.requiredText("device_id"))
        let name = try body.text("initial_device_display_name") ?? "Dehydrated device"
        let data = Array(try body.requiredObject("device_data").rawBytes)
        guard let id, name.utf8.count <= NewDevice.nameBytesMax else {
            throw MatrixError.invalidParam(
                "device_id must be 1 to 255 bytes long, and initial_device_display_name at most 256 bytes"
            )
        }
        guard data.count <= dataBytesMax else {
            throw MatrixError.tooLarge("device_data must not be larger than \(dataBytesMax) bytes")
        }
        let command = SetDehydratedDevice(
            userID: call.user,
            deviceID: id,
            name: name,
            data: data,
            published: try call.identityKeys(body, of: id),
            oneTime: try body.namedKeys("one_time_keys"),
            fallbacks: try body.fallbackKeys()
        )
        guard !command.published.isEmpty else { throw MatrixError.missingParam("device_keys") }
        try await call.chargeKeyChange()
        try await call.performUnlessRevoked(.setDehydratedDevice(command))
        return Reply(["device_id": .string(id.raw)])
    }

    static let getDehydratedDevice = Endpoint(
        .get,
        "/dehydrated_device",
        prefixes: unstable,
        by: .userOnly,
        counts: .request
    ) { call in
        let (id, data) = try await call.dehydratedDevice()
        return Reply { writer in
            writer.member("device_id", id)
            writer.member("device_data", raw: data)
        }
    }

    static let deleteDehydratedDevice = Endpoint(
        .delete,
        "/dehydrated_device",
        prefixes: unstable,
        by: .userOnly,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let id = try await call.dehydratedDevice().id
        try await call.perform(
            .removeDevices(RemoveDevices(userID: call.user, deviceIDs: [id])),
            in: call.session.partition
        )
        return Reply(["device_id": .string(id.raw)])
    }

    /// Deletes no messages, because a client that rehydrates the device may be interrupted and
    /// start again.
    static let dehydratedMessages = Endpoint(
        .post,
        "/dehydrated_device/{deviceId}/events",
        prefixes: unstable,
        by: .userOnly,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let token = try call.optionalBody().text("next_batch")
        return try await call.dehydratedMessages(after: token, repeatsLastToken: true)
    }

    /// The current form of `dehydratedMessages`, which matrix-js-sdk 42 uses.
    static let getDehydratedMessages = Endpoint(
        .get,
        "/dehydrated_device/{deviceId}/events",
        prefixes: unstable,
        by: .userOnly,
        counts: .request
    ) { call in
        let token = call.request.query("from")
        return try await call.dehydratedMessages(after: token, repeatsLastToken: false)
    }
}

extension Call {
    /// Returns one page of the messages that wait for the dehydrated device.
    ///
    /// - Parameter repeatsLastToken: Whether the empty last page has a `next_batch`. Clients that use
    ///   `POST` require one, and clients that use `GET` continue until it is absent.
    fileprivate func dehydratedMessages(
        after token: String?,
        repeatsLastToken: Bool
    ) async throws -> Reply {
        guard let since = token.map({ UInt64($0) }) ?? 0 else {
            throw MatrixError.invalidParam(
                "Invalid pagination token. Use the next_batch value of the previous response."
            )
        }
        let device = try await dehydratedDevice().id
        guard device == DeviceID(path("deviceId")) else {
            throw MatrixError.forbidden("The device ID does not match your dehydrated device")
        }
        let (messages, last) = try await latest(user)
            .messages(to: device, of: user, after: StreamPosition(since))
        return Reply { writer in
            writer.key("events")
            writer.array { writer in
                for message in messages {
                    writer.object { writer in
                        writer.member("content", raw: message.content)
                        writer.member("sender", message.sender)
                        writer.member("type", message.type)
                    }
                }
            }
            if repeatsLastToken || last.raw != since { writer.member("next_batch", "\(last.raw)") }
        }
    }

    fileprivate func dehydratedDevice() async throws -> (id: DeviceID, data: [UInt8]) {
        guard let found = try await latest(user).dehydratedDevice(of: user) else {
            throw MatrixError.notFound("Dehydrated device not found")
        }
        return found
    }
}

/// The size limit of `device_data`, which is usually a few kilobytes.
private let dataBytesMax = 64 << 10
