import Encryption
package import Homeserver
import Identity
import MatrixModel
import MatrixRules
package import Primitives
package import Queries

/// An action that a client can apply to a pending delayed event.
package enum DelayedEventAction: String, Sendable, CaseIterable {
    case restart, cancel, send
}

/// Schedules, updates and lists delayed events (MSC4140).
extension Call {
    /// Schedules an event of the caller, who must be a member of the room. The room authorizes the
    /// event only when the delay has passed.
    ///
    /// - Parameter id: The command ID of the client's transaction, if the request has one.
    /// - Returns: The delay ID, which is a secret.
    package func schedule(
        _ send: SendEvent,
        afterMilliseconds delay: UInt64,
        as id: CommandID? = nil
    ) async throws -> String {
        guard !session.isSuspended else { throw MatrixError.suspended }
        // The event would still be sent after an administrator has paused the service.
        guard authenticated?.mac.service == nil else {
            throw MatrixError.forbidden("An application service cannot schedule delayed events")
        }
        // A member event carries evidence, such as the authorising user, that would become stale.
        guard send.draft.type != "m.room.member" else {
            throw MatrixError.invalidParam("A membership change cannot be delayed")
        }
        guard let room = try await latest(send.roomID).room(send.roomID),
            try room.membership(of: user) == .join
        else { throw MatrixError.forbidden("You are not a member of this room") }
        let replaced = try send.draft.stateKey.flatMap {
            try room.stateEventID(send.draft.type, $0)
        }
        let schedule = ScheduleDelayedEvent(
            DelayedEvent(send, replaces: replaced),
            roomKeyID: room.keyID,
            delayMilliseconds: delay
        )
        // A delay ID is a credential, so a request that overlaps a revocation must not create one.
        let account = try await ownAccount()
        guard try account.device(session.deviceID) != nil else { throw MatrixError.unknownToken() }
        let confirmed = Confirmed(
            userID: user,
            passwordVersion: account.passwordVersion,
            action: .scheduleDelayedEvent(schedule)
        )
        let command = Command(
            id: id ?? gateway.node.mintCommandID(),
            resultLifetime: id == nil ? Command.generatedIDLifetime : Command.clientLifetime,
            action: .confirmed(confirmed)
        )
        guard case .text(let text) = try await perform(command, in: partition(of: user)),
            let number = UInt64(text)
        else { throw MatrixError.invalidParam("The transaction ID was used for another request") }
        return gateway.delayID(of: DelayedEventID(userID: user, number: number))
    }

    /// Restarts, cancels or sends a delayed event. The delay ID is the only credential.
    ///
    /// - Throws: A 404 error if the ID is invalid, or if the event has been sent or cancelled.
    package func updateDelayedEvent(_ action: DelayedEventAction) async throws {
        let id = try credential(DelayedEventID.self)
        let command: Command.Action =
            action == .restart
            ? .restartDelayedEvent(RestartDelayedEvent(id))
            : .finishDelayedEvent(FinishDelayedEvent(id, sends: action == .send))
        // Scheduling has paid for the end of the event, but not for restarts that enter the log.
        if action == .restart, id.recordsRestarts {
            try gateway.limit(.bytesPerDay, ratePrincipal, cost: Double(command.bytesRecorded))
        }
        _ = try await gateway.perform(command, in: partition(of: id.userID))
    }

    /// Returns the caller's pending delayed events with their delay IDs.
    package func delayedEvents() async throws -> [(id: String, event: PendingDelayedEvent)] {
        try await latest(user).delayedEvents(of: user).map { (gateway.delayID(of: $0.id), $0) }
    }
}

extension CredentialVerifier {
    /// The ID of a pending delayed event, in the path parameter `delayId`.
    package static var delayID: Self {
        Self(
            secret: { call, _ in call.path("delayId") },
            verify: { call, _ in try await call.holderOfDelayID() }
        )
    }
}

extension Call {
    fileprivate func holderOfDelayID() async throws -> CredentialHolder {
        guard let id = gateway.verified(path("delayId")) else {
            throw MatrixError.delayedEventNotFound
        }
        // The leader checks the event again, so a heartbeat needs no read barrier here.
        if let local = try delayHolder(of: id, in: gateway.reading.localView()) { return local }
        // Another node may have just scheduled the event.
        try gateway.checkLimit(.other, network)
        guard let found = try await delayHolder(of: id, in: latest(id.userID)) else {
            throw MatrixError.delayedEventNotFound
        }
        return found
    }

    private func delayHolder(of id: DelayedEventID, in view: ReadView) throws -> CredentialHolder? {
        guard let hasDevice = try view.hasDevice(ofDelayedEvent: id) else { return nil }
        // The limits are not the user's own, because the user may have passed the ID to another
        // service. A device that was signed out must not block the heartbeats of the others.
        return CredentialHolder(
            of: id,
            actingAs: id.userID,
            roles: [gateway.role(of: id.userID)],
            at: .client,
            queue: ByteString("\(hasDevice ? "delayed events" : "departures") of \(id.userID)"),
            use: .manyNetworks,
            restrictionError: .senderRestricted
        )
    }
}

extension Gateway {
    /// Returns the encoded ID followed by its MAC (`Specs/Reference/Formats/AccessToken.md`).
    fileprivate func delayID(of id: DelayedEventID) -> String {
        var writer = ByteWriter()
        writer.u8(1)
        id.encode(into: &writer)
        let key = node.tokenKey.expanded(for: .delayID)
        let mac = Cipher.hmacSHA256(key: key, writer.bytes)
        return Base64.encode(writer.bytes + mac.prefix(16), urlSafe: true)
    }

    /// Returns the event that a delay ID names, or nil if this cluster did not issue the ID.
    fileprivate func verified(_ text: String) -> DelayedEventID? {
        guard text.utf8.count <= 512, let bytes = Base64.decode(text, urlSafe: true) else {
            return nil
        }
        var reader = ByteReader(bytes.dropFirst())
        guard let id = try? DelayedEventID(from: &reader),
            Cipher.constantTimeEquals(Array(delayID(of: id).utf8), Array(text.utf8))
        else { return nil }
        return id
    }
}
