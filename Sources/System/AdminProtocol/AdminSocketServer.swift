import Dispatch
import Glibc
package import MatrixModel
import Primitives
import Synchronization

/// The server for the local admin socket.
///
/// One thread accepts connections, and each connection has its own thread. A command can therefore
/// block, as `log.verify` does while it reads the whole log, without affecting the rest of the
/// node.
///
/// Only root and the user that runs the daemon can send commands. The kernel supplies the peer's
/// credentials.
package final class AdminSocketServer: Sendable {
    /// A function that executes a request. It runs on the connection's thread and may block.
    ///
    /// A thrown error is sent as the failure. The function can call `progress` any number of times
    /// before it returns.
    package typealias Handler =
        @Sendable (_ request: AdminRequest, _ progress: (JSONValue) -> Void)
        throws(AdminFailure) -> JSONValue

    private static let connectionsMax = 32
    /// The longest time for which `stop` waits for the responses of running commands.
    private static let stopSeconds = 2

    private struct State {
        var isStopped = false
        var connections: [ObjectIdentifier: UnixSocket] = [:]
    }

    package let path: String
    private let listener: UnixSocket
    private let handler: Handler
    private let state = Mutex(State())
    private let threads = DispatchGroup()

    /// Starts listening at `path`. The server accepts no connections until `start` is called.
    package init(path: String, handler: @escaping Handler) throws(SocketError) {
        self.path = path
        self.handler = handler
        listener = try UnixSocket.listen(at: path)
    }

    package func start() {
        let isStarted = runThread(in: threads) { [self] in acceptLoop() }
        precondition(isStarted, "the thread of the admin socket could not be created")
    }

    /// Stops accepting requests and closes the open connections. A command that is still running
    /// after `stopSeconds` continues to completion, but its response is discarded.
    package func stop() {
        let open = state.withLock { state -> [UnixSocket]? in
            guard !state.isStopped else { return nil }
            state.isStopped = true
            return Array(state.connections.values)
        }
        guard let open else { return }
        unlink(path)
        listener.shutdown()
        for connection in open { connection.shutdownReading() }
        _ = threads.wait(timeout: .now() + .seconds(Self.stopSeconds))
        for connection in open { connection.shutdown() }
    }

    private func acceptLoop() {
        while true {
            let descriptor = accept(listener.descriptor, nil, nil)
            if state.withLock(\.isStopped) {
                if descriptor >= 0 { close(descriptor) }
                return
            }
            guard descriptor >= 0 else {
                // The process is out of file descriptors or memory. Give other connections time to
                // finish.
                if errno != EINTR, errno != ECONNABORTED { usleep(100_000) }
                continue
            }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            let connection = UnixSocket(adopting: descriptor)
            let mayServe = state.withLock { state in
                guard !state.isStopped, state.connections.count < Self.connectionsMax else {
                    return false
                }
                state.connections[ObjectIdentifier(connection)] = connection
                return true
            }
            guard mayServe else { continue }
            let isStarted = runThread(in: threads) { [self] in
                serve(connection)
                forget(connection)
            }
            if !isStarted { forget(connection) }
        }
    }

    private func forget(_ connection: UnixSocket) {
        state.withLock { _ = $0.connections.removeValue(forKey: ObjectIdentifier(connection)) }
    }

    private func serve(_ connection: UnixSocket) {
        guard let peer = connection.peer(), peer.user == geteuid() || peer.user == 0 else {
            try? connection.send(
                AdminReply.failure(
                    AdminFailure(
                        .adminPermission,
                        "Only root and the user that runs the node can use this socket."
                    )
                ).line
            )
            return
        }
        let caller = AdminCaller.process(peer.process, of: peer.user)
        connection.setTimeout(seconds: 300)
        var lines = LineReader(connection)
        while let line = try? lines.next() {
            if line.isEmpty { continue }
            let reply = respond(line, of: caller, file: lines.takeFile(), on: connection)
            guard (try? connection.send(reply.line)) != nil else { return }
        }
    }

    private func respond(
        _ line: [UInt8],
        of caller: AdminCaller,
        file: PassedFile?,
        on connection: UnixSocket
    ) -> AdminReply {
        defer { withExtendedLifetime(file) {} }
        var request: AdminRequest
        do throws(AdminParseError) {
            request = try AdminRequest(line: line)
        } catch {
            return .failure(.badArgument("Malformed request: \(error)"))
        }
        request.caller = caller
        request.passedFile = file?.descriptor
        do throws(AdminFailure) {
            let result = try handler(request) { progress in
                // The command may hold a view that keeps deleted data on disk, so it must not wait
                // again for a client that has stopped reading.
                let line = AdminReply.progress(progress).line
                if (try? connection.send(line)) == nil { connection.shutdown() }
            }
            return .result(result)
        } catch {
            return .failure(error)
        }
    }
}

/// Runs `body` on a new detached thread, because blocking work must not run on the cooperative
/// thread pool. Returns false if no thread can be created.
private func runThread(in group: DispatchGroup, _ body: @escaping @Sendable () -> Void) -> Bool {
    final class Box: Sendable {
        let body: @Sendable () -> Void
        init(_ body: @escaping @Sendable () -> Void) { self.body = body }
    }
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
    var thread = pthread_t()
    group.enter()
    let box = Box {
        body()
        group.leave()
    }
    let argument = Unmanaged.passRetained(box).toOpaque()
    let result = pthread_create(
        &thread,
        &attributes,
        { argument in
            Unmanaged<Box>.fromOpaque(argument!).takeRetainedValue().body()
            return nil
        },
        argument
    )
    pthread_attr_destroy(&attributes)
    guard result != 0 else { return true }
    Unmanaged<Box>.fromOpaque(argument).release()
    group.leave()
    return false
}
