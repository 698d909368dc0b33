import Egress
import Homeserver
import MatrixModel
import Platform
import Primitives
import Queries
import Synchronization

/// Sends the queued notifications and badge counts, and handles the responses.
extension PushShard {
    /// Returns a pusher if it has something to send and may send it now.
    private func readyPusher(_ user: UserID, _ id: PusherID) -> Pusher? {
        guard throttled[user] == nil, let pusher = sessions[user]?.pushers[id], !pusher.isBusy,
            !pusher.pending.isEmpty || pusher.badgeMayBeStale
        else { return nil }
        return pusher
    }

    /// Sends a pusher's next request, or lets it wait for the limiter.
    func pump(_ user: UserID, _ id: PusherID) {
        guard let pusher = readyPusher(user, id) else { return }
        let url = pusher.configuration.url
        let request = PushRequest(shard: self, user: user, id: id, serial: pusher.serial, url: url)
        // The pusher waits in the queue of each of its rooms and takes the first turn, so a direct
        // message does not wait for the user's notification about a large room.
        var rooms: Set<RoomID?> = []
        let hasBegun = context.limiter.withLock {
            $0.begin(request) {
                rooms = pusher.rooms.subtracting(pusher.waitingRooms)
                return rooms
            }
        }
        guard hasBegun else {
            sessions[user]?.pushers[id]?.waitingRooms.formUnion(rooms)
            return
        }
        if !send(request) { context.end(request) }
    }

    /// Continues a request that has waited for the limiter. It can be called on any thread.
    func proceed(with request: PushRequest) {
        schedule { [self] in
            guard sessions[request.user]?.pushers[request.id]?.serial == request.serial else {
                return context.end(request)
            }
            sessions[request.user]?.pushers[request.id]?.waitingRooms.remove(request.room)
            if !send(request) { context.end(request) }
        }
    }

    /// Sends a request that the limiter has begun. Returns false if there is nothing to send.
    private func send(_ request: PushRequest) -> Bool {
        let (user, id) = (request.user, request.id)
        guard var pusher = readyPusher(user, id), let reader = sessions[user]?.reader else {
            return false
        }
        let begun = threadNanoseconds()
        defer {
            sessions[user]?.pushers[id] = pusher
            charge(user, since: begun)
        }
        // A lock or a redaction takes effect when it is published, even if this queue lags behind.
        let trustsCaches = !inbox.withLock { $0.mayRevoke }
        let view = readService.localView()
        // If a row is unavailable, the notification is sent, because an unnecessary one is better
        // than a lost one.
        do {
            pusher.permission = try view.permission(
                toPush: id,
                of: user,
                reusing: trustsCaches ? pusher.permission : nil,
                isInactive: context.isInactive
            )
            guard pusher.permission != nil else { return false }
        } catch { pusher.permission = nil }
        let oldest = WallTime.now.subtracting(milliseconds: context.settings.ageMaxMilliseconds)
        let notification = pusher.next(since: oldest) {
            trustsCaches && $0.isKnownUnread || (try? view.isUnread($0, by: reader)) ?? true
        }
        guard notification != nil || pusher.badgeMayBeStale else { return false }
        let rooms = sessions[user]?.rooms ?? []
        let badge =
            sessions[user]?.badge.count(for: reader, in: rooms, with: notification, view) ?? 0
        let isNeeded = notification != nil || pusher.needsUpdate(to: badge)
        pusher.badgeMayBeStale = false
        pusher.badgeMayRise = false
        guard isNeeded else { return false }
        pusher.isBusy = true
        let configuration = pusher.configuration
        let hasDetails =
            context.settings.includesContent && !configuration.wantsIDsOnly && pusher.maySendContent
        let body = configuration.notification(
            notification,
            badge: badge,
            setAt: pusher.setAt,
            details: hasDetails ? notification.map { view.details(of: $0) } : nil
        )
        context.sent.add(1, ordering: .relaxed)
        context.client.post(body, to: configuration.url) { [self] result in
            context.outages.withLock { $0.record(request, hasResponse: (try? result.get()) != nil) }
            context.end(request)
            schedule { [self] in
                handleResponse(result, notification, badge, configuration, to: request)
            }
        }
        return true
    }

    private func handleResponse(
        _ result: Result<EgressResponse, EgressFailure>,
        _ notification: PushNotification?,
        _ badge: Int,
        _ configuration: PusherConfiguration,
        to request: PushRequest
    ) {
        let (user, id, serial) = (request.user, request.id, request.serial)
        let partition = readService.partition(of: user)
        let isCurrent = sessions[user]?.pushers[id]?.serial == serial
        guard case .success(let response) = result, response.status / 100 == 2 else {
            context.failed.add(1, ordering: .relaxed)
            guard isCurrent else { return }
            let response = try? result.get()
            // A gateway that sends an oversized response has probably processed the request.
            if response?.isPermanentRefusal == true || result == .failure(.tooLarge) {
                sessions[user]?.pushers[id]?.finish(notification, badge: nil)
                return release(user, id, serial)
            }
            if notification == nil {
                sessions[user]?.pushers[id]?.badgeMayBeStale = true
                sessions[user]?.pushers[id]?.badgeMayRise = true
            }
            let seconds = response?.header("Retry-After").flatMap { Int($0) }
            return retry(user, id, serial, after: seconds ?? 0)
        }
        let body = try? JSONValue(parsing: response.body, limits: JSONLimits())
        let rejected = body?["rejected"]?.elements ?? []
        if rejected.contains(.string(configuration.pushKey)) {
            // The app may have registered the key again in the meantime.
            guard isCurrent else { return }
            let removal = SetPusher(
                userID: user,
                deviceID: DeviceID(trusted: ""),
                id: id,
                content: []
            )
            return context.perform(.setPusher(removal), partition) { [self] isGone in
                if !isGone { schedule { [self] in retry(user, id, serial, after: 0) } }
            }
        }
        if isCurrent { sessions[user]?.pushers[id]?.finish(notification, badge: badge) }
        // The delivery is recorded even if another node is now the leader, because that node waits
        // for it. A replaced pusher must not advance the positions of its successor.
        if let notification, isCurrent || sessions[user] == nil {
            context.progress.withLock { $0.record(notification, to: id, in: partition) }
        }
        release(user, id, serial)
    }

    /// Releases a pusher after a delay that grows with each consecutive failure.
    private func retry(_ user: UserID, _ id: PusherID, _ serial: UInt64, after seconds: Int) {
        guard sessions[user]?.pushers[id]?.serial == serial,
            let delay = sessions[user]?.pushers[id]?.failed(retryAfter: seconds)
        else { return }
        schedule(afterMilliseconds: delay) { [self] in release(user, id, serial) }
    }

    private func release(_ user: UserID, _ id: PusherID, _ serial: UInt64) {
        guard sessions[user]?.pushers[id]?.serial == serial else { return }
        sessions[user]?.pushers[id]?.isBusy = false
        pump(user, id)
    }
}
