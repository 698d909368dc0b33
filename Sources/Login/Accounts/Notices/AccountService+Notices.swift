import Configuration
import GatewayCore
import HTTPService
import Homeserver
package import Localization
package import MatrixModel
import Platform
import Primitives
import Synchronization

/// Sends server notices about account changes and CLI commands, and retries after a failure.
extension AccountService {
    /// Sends a server notice about a completed change to a user's account.
    ///
    /// The method returns immediately. Delivery runs in the background and is retried for about ten
    /// minutes if a partition has no leader. Undelivered notices are lost when the node stops.
    ///
    /// - Parameter name: The affected item, such as a device or a passkey.
    /// - Parameter address: The IP address of the request that made the change.
    package func notify(
        _ userID: UserID,
        _ notice: AccountNotice,
        about name: String? = nil,
        from address: String? = nil,
        in language: PageLanguage = .english
    ) {
        guard gateway.settings.server.notices else { return }
        let pending = PendingNotice(
            userID: userID,
            notice: notice,
            name: name,
            address: address,
            time: .now,
            language: language,
            id: gateway.node.mintCommandID()
        )
        // Each proposal has its own link, so these notices are not combined.
        let item = notice == .agentProposal ? name ?? "" : ""
        let subject: ByteString = "\(notice.rawValue)\(item) \(userID)"
        proceed(
            notices.withLock { $0.add(pending, about: subject, now: .now) },
            subject
        )
    }

    /// Notifies the owners that a CLI command ran on the local socket.
    package func notify(_ owners: [UserID], of command: String, by unixUser: String) {
        for owner in owners {
            notify(owner, .doneOnMachine, about: "\(command) (\(unixUser))")
        }
    }

    private func proceed(_ step: NoticeQueue<PendingNotice>.Step, _ subject: ByteString) {
        switch step {
        case .nothing: break
        case .send: sendNotices()
        case .wait(let pause):
            gateway.timers.schedule(afterMilliseconds: pause) { [weak self] in
                guard let self else { return }
                let now = MonotonicTime.now
                proceed(notices.withLock { $0.endBurst(about: subject, now: now) }, subject)
            }
        }
    }

    private func sendNotices() {
        while let entry = notices.withLock({ $0.next() }) {
            gateway.run("notice") { [self] in
                do {
                    try await ServerNotices(gateway).deliver(entry.notice, count: entry.count)
                } catch {
                    postpone(entry, after: error)
                }
                notices.withLock { $0.finish() }
                sendNotices()
            }
        }
    }

    /// Schedules a retry with exponential backoff: 1 s, 2 s, 4 s and so on, up to one minute.
    private func postpone(_ entry: NoticeQueue<PendingNotice>.Entry, after error: any Error) {
        var entry = entry
        entry.failures += 1
        guard entry.failures < failuresMax else { return gateway.reportError(error, "notice") }
        let pause = min(UInt64(500) << UInt64(entry.failures), 60_000)
        gateway.timers.schedule(afterMilliseconds: pause) { [weak self, entry] in
            guard let self else { return }
            if notices.withLock({ $0.send(entry) }) == .send { sendNotices() }
        }
    }
}

/// The number of failures after which a notice is dropped, which takes about ten minutes.
private let failuresMax = 15

extension AccountCall {
    /// Sends a server notice about a change that this request made to a user's account.
    package func notify(_ userID: UserID, _ notice: AccountNotice, about name: String? = nil) {
        accounts.notify(
            userID,
            notice,
            about: name,
            from: request.remoteAddress.description,
            in: PageLanguage(self)
        )
    }
}
