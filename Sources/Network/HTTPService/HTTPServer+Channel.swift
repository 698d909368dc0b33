import Logging
package import NIOCore

/// Runs a connection handler on an existing channel, for fuzzing.
extension HTTPServer {
    /// Serves HTTP on an existing channel, without a listener and without timeouts.
    ///
    /// The fuzzer uses this to run the connection handler on an in-memory channel. Call it on the
    /// channel's event loop.
    package static func serve(
        on channel: any Channel,
        isHTTP2: Bool,
        settings: HTTPSettings,
        router: Router<HTTPRoute>,
        accessLog: @escaping @Sendable (AccessRecord) -> Void
    ) throws {
        let service = ServiceCore(
            settings: settings,
            router: router,
            errorBody: { $0.matrixErrorBody },
            usesPlainRetryResponse: { _ in false },
            accessLog: accessLog,
            logger: Logger(label: "http") { _ in SwiftLogNoOpLogHandler() }
        )
        let context = LoopContext(service: service, mailbox: LoopMailbox(channel.eventLoop))
        let pipeline = channel.pipeline.syncOperations
        if isHTTP2 {
            return try HTTP2Connection.install(in: pipeline, loop: context, peer: .none, slot: nil)
        }
        try pipeline.addHandler(
            HTTP1Connection(context: context, peer: .none, slot: nil, isTLS: false)
        )
    }
}
