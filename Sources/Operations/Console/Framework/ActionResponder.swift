import AdminAPI
import HTTPService
import Platform
import Synchronization

/// A responder for an action that can take longer than a reverse proxy waits for a response.
///
/// It then sends the start of a waiting page, and later completes that document with the result.
/// The node stores no result, and a load balancer cannot direct the browser to another node.
final class ActionResponder: Sendable {
    private let responder: Responder
    private let stream = Mutex<AdminResponseStream?>(nil)

    init(_ responder: Responder) { self.responder = responder }

    /// Sends a page without its script and its closing tags.
    func begin(with page: HTTPResponse, _ timers: TimerQueue) {
        let start = page.body[..<(page.body.firstRange(of: "<script>".utf8)?.lowerBound ?? 0)]
        stream.withLock {
            $0 = AdminResponseStream(to: responder, timers, headers: page.headers)
            $0?.send(String(decoding: start, as: UTF8.self))
        }
    }

    /// Sends the result. After `begin`, only the body of its page can still be sent.
    func finish(with result: HTTPResponse) {
        stream.withLock {
            guard let started = $0 else { return responder.respond(result) }
            let content = result.body.firstRange(of: "<body>".utf8).map {
                String(decoding: result.body[$0.upperBound...], as: UTF8.self)
            }
            // The only result without a page is the redirect to the login, which any page repeats.
            started.send(
                content ?? #"<meta http-equiv="refresh" content="0;url=./">"#,
                isLast: true
            )
        }
    }
}
