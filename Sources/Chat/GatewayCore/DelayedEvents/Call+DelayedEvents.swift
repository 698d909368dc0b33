import Credentials
import Encryption
package import Homeserver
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
        guard !isFromAppService else {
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
        let parent = try await schedule.event.isCallDeparture ? nil : recordedParent()
        return DelayID(event: DelayedEventID(userID: user, number: number), parent: parent)
            .text(tokenKey: gateway.node.tokenKey)
    }

    /// Returns the caller's session as the parent of delay IDs, and stores its hash once.
    private func recordedParent() async throws -> DelayID.Parent {
        guard let mac = authenticated?.mac, let source = mac.source else {
            throw MatrixError.unknownToken()
        }
        // All tokens of a refreshable session share one secret, so a refresh changes no delay ID.
        let login: [UInt8] =
            gateway.parseRefreshableToken(source.token, .expiring)?.secret
            ?? Array(source.token.utf8)
        let secret = Cipher.hmacSHA256(key: login, Array("delay ID".utf8))
        let parent = DelayID.Parent(
            deviceID: session.deviceID,
            secret: Array(secret.prefix(DelayID.Parent.secretCount))
        )
        let hash = parent.hash(of: user, sessionMAC: mac.bytes)
        try await IssuedCredentials(gateway.commands).recordIssue(of: hash, until: .distantFuture)
        return parent
    }

    /// Restarts, cancels or sends a delayed event. The delay ID is the only credential.
    ///
    /// - Throws: The room's error if the room refuses the event, which then stays scheduled. A 409
    ///   error if the event has already ended in another way.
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
        if action == .send { try await checkRoomAccepts(id) }
        do throws(MatrixError) {
            _ = try await gateway.perform(command, in: partition(of: id.userID))
        } catch {
            guard error.code == .notFound, try await isRetry(action, of: id) else { throw error }
            return
        }
        if action == .send, try await outcome(of: id) == .discarded {
            throw MatrixError.forbidden(
                "The delayed event was discarded, because its room refused it or its session has ended. Send a new event."
            )
        }
    }

    /// Returns whether an event has ended as `action` requests. Throws a 409 error for a conflict.
    private func isRetry(_ action: DelayedEventAction, of id: DelayedEventID) async throws -> Bool {
        try gateway.limit(.other, network)
        let outcome = try await outcome(of: id)
        switch (action, outcome) {
        case (.send, .sent), (.cancel, .discarded): return true
        case (.restart, .sent), (_, .unknown): return false
        case (.cancel, .sent), (_, .discarded):
            // matrix-js-sdk leaves the call after any other error code.
            let text = "The delayed event was already \(outcome). Schedule a new event."
            throw MatrixError(.notFound, text, status: 409)
        }
    }

    private func checkRoomAccepts(_ id: DelayedEventID) async throws {
        guard let event = try gateway.reading.localView().delayedEvent(id).event else { return }
        let check = Command.Action.checkDelayedEvent(CheckDelayedEvent(event))
        _ = try await gateway.perform(check, in: partition(of: event.send.roomID))
    }

    private enum Outcome { case sent, discarded, unknown }

    private func outcome(of id: DelayedEventID) async throws -> Outcome {
        guard let result = try await latest(id.userID).outcome(of: id) else { return .unknown }
        guard case .room(let roomID) = result else { return .discarded }
        return try await latest(roomID).hasResult(to: id.refusalID, in: roomID) ? .discarded : .sent
    }

    /// Returns the caller's pending event with a delay ID, or throws a 404 error.
    package func delayedEvent(_ delayID: String) async throws -> PendingDelayedEvent {
        let id = DelayID.verified(delayID, tokenKey: gateway.node.tokenKey)?.event
        let own = try await latest(user).delayedEvents(of: user)
        guard let found = own.first(where: { $0.id == id }) else {
            throw MatrixError.delayedEventNotFound
        }
        return found
    }

    /// Returns the caller's pending delayed events with their delay IDs.
    package func delayedEvents() async throws -> [(id: String, event: PendingDelayedEvent)] {
        let all = try await latest(user).delayedEvents(of: user)
        let needsParent = all.contains { $0.event.needsParent }
        let parent = try await needsParent ? recordedParent() : nil
        return all.map { pending in
            let id = DelayID(event: pending.id, parent: pending.event.needsParent ? parent : nil)
            return (id.text(tokenKey: gateway.node.tokenKey), pending)
        }
    }
}

extension CredentialVerifier {
    /// The ID of a pending or recently ended delayed event, in the path parameter `delayId`.
    package static var delayID: Self {
        Self(
            secret: { call, _ in call.path("delayId") },
            verify: { call, _ in try await call.holderOfDelayID() }
        )
    }
}

extension Call {
    fileprivate func holderOfDelayID() async throws -> CredentialHolder {
        guard let id = DelayID.verified(path("delayId"), tokenKey: gateway.node.tokenKey) else {
            throw MatrixError.delayedEventNotFound
        }
        if let local = try delayHolder(of: id, in: gateway.reading.localView()) {
            // The leader checks the event again, but not the session that received the ID.
            let home = partition(of: id.event.userID)
            if id.parent == nil || gateway.tokenFreshness.isFresh(home) { return local }
        } else {
            // Another node may have just scheduled the event.
            try gateway.checkLimit(.other, network)
        }
        guard let found = try await delayHolder(of: id, in: latest(id.event.userID)) else {
            throw MatrixError.delayedEventNotFound
        }
        return found
    }

    private func delayHolder(of delayID: DelayID, in view: ReadView) throws -> CredentialHolder? {
        let id = delayID.event
        let (isPending, event) = try view.delayedEvent(id)
        guard try isPending || view.outcome(of: id) != nil,
            let account = try view.account(id.userID)
        else { return nil }
        if let parent = delayID.parent {
            guard let mac = try gateway.activeSessionMAC(on: parent.deviceID, of: account),
                try IssuedCredentials(gateway.commands).contains(
                    parent.hash(of: id.userID, sessionMAC: mac),
                    in: view
                )
            else { return nil }
        } else if event?.needsParent == true {
            return nil
        }
        let hasSession = try gateway.activeSessionMAC(on: event?.send.deviceID, of: account) != nil
        // Another session may still cancel the event of an expired one.
        guard hasSession || delayID.parent != nil || event?.isCallDeparture != false else {
            return nil
        }
        // The limits are not the user's own, because the user may have passed the ID to another
        // service. A device that was signed out must not block the heartbeats of the others.
        let kind = !isPending ? "ended delays" : hasSession ? "delayed events" : "departures"
        return CredentialHolder(
            of: id,
            actingAs: id.userID,
            roles: [gateway.role(of: id.userID)],
            at: .client,
            queue: ByteString("\(kind) of \(id.userID)"),
            use: .manyNetworks,
            restrictionError: .senderRestricted
        )
    }
}
