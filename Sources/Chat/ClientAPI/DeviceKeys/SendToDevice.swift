import Commands
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `PUT /_matrix/client/v3/sendToDevice/{eventType}/{txnId}`
/// <https://spec.matrix.org/v1.19/client-server-api/#put_matrixclientv3sendtodeviceeventtypetxnid>
extension Endpoint {
    static let sendToDevice = Endpoint(
        .put,
        "/sendToDevice/{eventType}/{txnId}",
        by: .userOrService,
        counts: .request,
        body: .toDevice,
        options: .whileSuspended
    ) { call in
        let type = call.path("eventType")
        try MatrixError.checkKey(type, "The event type")
        let transaction = try call.transactionID()
        let body = try call.body(bytesMax: call.settings.limits.toDeviceBodyBytes)
        let isVisible = try await call.keyUserFilter()
        let messages = try call.messages(of: ByteString(type), try body.requiredObject("messages"))
            .filter { isVisible($0.target) }
        var (commands, unknown) = ([RoutedCommand](), [SendToDevice]())
        var refusal: (any Error)?
        let view = call.gateway.reading.localView()
        for message in messages {
            do {
                let routed = try call.route(message, transaction, in: view)
                if let routed { commands.append(routed) } else { unknown.append(message) }
            } catch {
                refusal = error
            }
        }
        // Each of these recipients needs a read barrier, which must not delay the others.
        async let late = call.forEach(unknown) { message in
            guard message.target.server == call.user.server else { return }
            let view = try await call.latest(message.target)
            guard let routed = try call.route(message, transaction, in: view) else { return }
            _ = try await call.perform(routed.command, in: routed.partition)
        }
        let sent = await call.performAll(commands) {
            try await call.gateway.perform($0.command, in: $0.partition)
        }
        for outcome in await late { try outcome.get() }
        for outcome in sent { _ = try outcome.get() }
        if let refusal { throw refusal }
        return .empty
    }
}

extension Call {
    /// Returns the command for one recipient, or nil if its route depends on an account that `view`
    /// lacks.
    fileprivate func route(
        _ message: SendToDevice,
        _ transaction: ByteString,
        in view: ReadView
    ) throws -> RoutedCommand? {
        let recipient = message.target
        // Each recipient has its own command ID, so a retry reaches the missed recipients and none
        // twice.
        var command = Command(
            id: commandID("sendToDevice/" + message.type.raw, recipient, transaction),
            resultLifetime: Command.clientLifetime,
            action: .sendToDevice(message)
        )
        if gateway.reading.readsLocally || isDistant(partition(of: recipient)) {
            // Only an existing account has a fixed partition. A guess could send two messages on
            // different paths, where one overtakes the other.
            guard let account = try view.account(recipient) else { return nil }
            let target = partition(of: recipient)
            if isDistant(target) {
                try view.checkInboxes(for: message)
                let queued = QueueToDevice(message, for: target, keyID: account.keyID)
                command.action = .queueToDevice(queued)
                return RoutedCommand(command, to: partition(of: user))
            }
        }
        return RoutedCommand(command, to: partition(of: recipient))
    }

    fileprivate func messages(
        of type: ByteString,
        _ wanted: JSONView
    ) throws(MatrixError) -> [SendToDevice] {
        var commands: [SendToDevice] = []
        var count = 0
        for target in wanted.members {
            let recipient = try UserID.parse(target.key, in: "messages")
            guard target.value.isObject else {
                throw .badJSON("messages must map each user ID to an object")
            }
            var messages: [SendToDevice.Message] = []
            for device in target.value.members {
                guard device.value.isObject else {
                    throw .badJSON("messages must contain a JSON object for each device")
                }
                // A larger message could never be delivered.
                guard device.value.rawBytes.count <= PDU.bytesMax else {
                    throw .tooLarge(
                        "A to-device message must not be larger than \(PDU.bytesMax) bytes"
                    )
                }
                messages.append(
                    SendToDevice.Message(
                        deviceID: try DeviceID.parse(device.key, in: "messages"),
                        content: Array(device.value.rawBytes)
                    )
                )
            }
            count += messages.count
            guard messages.count <= SendToDevice.messagesMax, count <= devicesMax else {
                throw .tooLarge("A request may specify at most \(devicesMax) devices")
            }
            guard !messages.isEmpty else { continue }
            commands.append(
                SendToDevice(sender: user, target: recipient, type: type, messages: messages)
            )
        }
        return commands
    }
}
