import GatewayCore
import HTTPService
import Homeserver
package import MatrixModel
import Platform
import Primitives
import Synchronization

extension AccountService {
    /// Tells a person what happened to their account, once it did. Returns at once: the rest is done beside, and tried
    /// again for ten minutes where a partition has no leader. A node that ends forgets what it had not said.
    ///
    /// - Parameters:
    ///   - name: what it happened to: a device, a passkey.
    ///   - address: where the request came from that did it.
    package func tell(
        _ userID: UserID,
        _ notice: AccountNotice,
        about name: String? = nil,
        from address: String? = nil,
        in language: PageLanguage = .english
    ) {
        guard gateway.settings.tellsPeople else { return }
        let letter = NoticeLetter(
            userID: userID,
            notice: notice,
            name: name,
            address: address,
            time: .now,
            language: language,
            id: gateway.node.mintCommandID()
        )
        let subject: ByteString = "\(notice.rawValue) \(userID)"
        proceed(
            notices.withLock { $0.add(letter, about: subject, now: .now) },
            subject
        )
    }

    /// Of a command on the local socket.
    package func tell(_ owners: [UserID], of command: String, by unixUser: String) {
        for owner in owners {
            tell(owner, .doneOnMachine, about: "\(command) (\(unixUser))")
        }
    }

    private func proceed(_ step: NoticeBook<NoticeLetter>.Step, _ subject: ByteString) {
        switch step {
        case .nothing: break
        case .send: sendNotices()
        case .wait(let pause):
            gateway.alarms.schedule(afterMilliseconds: pause) { [weak self] in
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
                    try await gateway.deliver(entry.letter, count: entry.count)
                } catch {
                    postpone(entry, after: error)
                }
                notices.withLock { $0.finish() }
                sendNotices()
            }
        }
    }

    /// 1 s, 2 s, 4 s, … and a minute in the end.
    private func postpone(_ entry: NoticeBook<NoticeLetter>.Entry, after error: any Error) {
        var entry = entry
        entry.failures += 1
        guard entry.failures < failuresMax else { return gateway.note(error, "notice") }
        let pause = min(UInt64(500) << UInt64(entry.failures), 60_000)
        gateway.alarms.schedule(afterMilliseconds: pause) { [weak self, entry] in
            guard let self else { return }
            if notices.withLock({ $0.send(entry) }) == .send { sendNotices() }
        }
    }
}

/// After which a notice is given up: about ten minutes.
private let failuresMax = 15

extension AccountCall {
    /// Tells a person what this request did to their account.
    package func tell(_ userID: UserID, _ notice: AccountNotice, about name: String? = nil) {
        accounts.tell(
            userID,
            notice,
            about: name,
            from: request.remoteAddress.description,
            in: PageLanguage(self)
        )
    }
}
