package import Glibc
package import Primitives

/// A child process with a blocking interface. Its owner reaps it with `wait()` or `hasExited()`.
///
/// The child inherits only its three standard streams and the files passed to it, so it cannot keep
/// the parent's sockets or locks open. It stays in the parent's process group, and starts with an
/// empty signal mask and default signal dispositions.
package struct Subprocess: Sendable {
    /// The source or destination of one of the child's standard streams.
    package enum Stream: Sendable {
        /// The same stream of the parent.
        case inherited
        /// `/dev/null`.
        case null
        /// A duplicate of a descriptor. The caller still owns the original.
        case descriptor(Int32)
        /// A file that is created with mode 0600, or truncated if it exists.
        case outputFile(String)
    }

    /// A failed system call, or a program that could not be started.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String

        init(_ subject: String, code: Int32) {
            description = "\(subject): \(String(cString: strerror(code)))"
        }
    }

    /// The way in which a process ended.
    package enum ExitStatus: Equatable, Sendable, CustomStringConvertible {
        case exited(Int32)
        case signaled(Int32)

        /// A phrase that follows the program's name in a message.
        package var description: String {
            switch self {
            case .exited(let code): "exited with status \(code)"
            case .signaled(let number): "was terminated by signal \(number)"
            }
        }
    }

    package let id: Int32

    /// `posix_spawn_file_actions_addclosefrom_np` of glibc 2.34, which Swift does not import.
    private static let addCloseFrom = unsafeBitCast(
        dlsym(nil, "posix_spawn_file_actions_addclosefrom_np"),
        to: (@convention(c) (UnsafeMutableRawPointer, Int32) -> Int32)?.self
    )

    /// Wraps a child that was started by other means, such as the thumbnail sandbox.
    package init(adopting id: Int32) { self.id = id }

    /// Starts a program without a shell.
    ///
    /// - Parameters:
    ///   - arguments: The program and its arguments. A name without a slash is looked up in the
    ///     parent's `PATH`.
    ///   - environment: Entries of the form `NAME=value`, or nil for the parent's environment.
    ///   - files: Descriptors that the child receives as 3, 4 and so on. The caller still owns them.
    ///   - preservedSignals: Signals that the child ignores if the parent ignores them.
    ///   - diesWithThread: Whether the kernel kills the child when the calling thread ends. This
    ///     runs the program through `setpriv`, so a missing program causes a nonzero exit status
    ///     instead of an error. Such a child also inherits no ambient capabilities.
    package init(
        _ arguments: [String],
        environment: [String]? = nil,
        input: Stream = .inherited,
        output: Stream = .inherited,
        error: Stream = .inherited,
        files: [Int32] = [],
        preservedSignals: [Int32] = [],
        diesWithThread: Bool = false
    ) throws(Failure) {
        precondition(!arguments.isEmpty, "the argument list does not name a program")
        // The kernel clears the ambient capabilities together with the inheritable ones.
        let wrapper = ["setpriv", "--pdeathsig", "KILL", "--inh-caps=-all"]
        let arguments = (diesWithThread ? wrapper : []) + arguments
        func check(_ code: Int32) throws(Failure) {
            guard code == 0 else { throw Failure(arguments[0], code: code) }
        }

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        try check(Self.redirect(STDIN_FILENO, to: input, in: &actions))
        try check(Self.redirect(STDOUT_FILENO, to: output, in: &actions))
        try check(Self.redirect(STDERR_FILENO, to: error, in: &actions))
        let targets: Range<Int32> = 3..<(3 + Int32(files.count))
        // The sources must lie above the targets, or one redirection could overwrite the next file.
        let sources: [Int32] = files.map { fcntl($0, F_DUPFD_CLOEXEC, targets.upperBound) }
        defer { for source in sources { close(source) } }
        for (target, source) in zip(targets, sources) {
            try check(Self.redirect(target, to: .descriptor(source), in: &actions))
        }
        try check(Self.addCloseFrom?(&actions, targets.upperBound) ?? ENOSYS)

        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        for number in preservedSignals { sigdelset(&signals, number) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))

        var id: pid_t = 0
        let code = withCStrings(arguments) { argv in
            withCStrings(environment ?? []) { entries in
                let envp = environment == nil ? environ : entries
                return posix_spawnp(&id, arguments[0], &actions, &attributes, argv, envp)
            }
        }
        try check(code)
        self.id = id
    }

    /// Adds the action that connects a standard stream. Returns 0 or an error number.
    private static func redirect(
        _ target: Int32,
        to stream: Stream,
        in actions: inout posix_spawn_file_actions_t
    ) -> Int32 {
        switch stream {
        case .inherited:
            return 0
        case .null:
            let flags = target == STDIN_FILENO ? O_RDONLY : O_WRONLY
            return posix_spawn_file_actions_addopen(&actions, target, "/dev/null", flags, 0)
        case .descriptor(let source):
            return posix_spawn_file_actions_adddup2(&actions, source, target)
        case .outputFile(let path):
            let flags = O_WRONLY | O_CREAT | O_TRUNC
            return posix_spawn_file_actions_addopen(&actions, target, path, flags, 0o600)
        }
    }

    /// Sends a signal to the process.
    package func send(_ signal: Int32) { kill(id, signal) }

    /// Whether the process exists. This stays true after its exit until it is reaped.
    package var exists: Bool { kill(id, 0) == 0 }

    /// Blocks until the process ends, and reaps it.
    ///
    /// - Parameter interrupted: Called each time that a signal handler interrupts the wait.
    @discardableResult
    package func wait(interrupted: () -> Void = {}) -> ExitStatus {
        var status: Int32 = 0
        while waitpid(id, &status, 0) < 0, errno == EINTR { interrupted() }
        let signal = status & 0x7F
        return signal == 0 ? .exited(status >> 8 & 0xFF) : .signaled(signal)
    }

    /// Returns whether the process has ended, and reaps it if so. Does not block.
    package func hasExited() -> Bool { waitpid(id, nil, WNOHANG) != 0 }

    // MARK: Pipes

    /// Creates a pipe. The caller must close both ends.
    package static func makePipe() throws(Failure) -> (reader: Int32, writer: Int32) {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw Failure("pipe", code: errno) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }

    /// Starts a program whose standard output is a new pipe. The caller must close `output`.
    ///
    /// - Parameter includingErrors: Whether standard error also goes to the pipe.
    /// - SeeAlso: The initializer for the other parameters.
    package static func startPiped(
        _ arguments: [String],
        environment: [String]? = nil,
        input: Stream = .inherited,
        includingErrors: Bool = false,
        preservedSignals: [Int32] = [],
        diesWithThread: Bool = false
    ) throws(Failure) -> (process: Subprocess, output: Int32) {
        let (reader, writer) = try makePipe()
        defer { close(writer) }
        do throws(Failure) {
            let process = try Subprocess(
                arguments,
                environment: environment,
                input: input,
                output: .descriptor(writer),
                error: includingErrors ? .descriptor(writer) : .inherited,
                preservedSignals: preservedSignals,
                diesWithThread: diesWithThread
            )
            return (process, reader)
        } catch {
            close(reader)
            throw error
        }
    }

    /// Runs a program to its end, and returns its standard output and standard error as one text.
    package static func run(
        _ arguments: [String],
        environment: [String]? = nil,
        preservedSignals: [Int32] = []
    ) throws(Failure) -> (status: ExitStatus, output: String) {
        let (process, output) = try startPiped(
            arguments,
            environment: environment,
            includingErrors: true,
            preservedSignals: preservedSignals
        )
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while true {
            let count = read(output, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            bytes += buffer[..<count]
        }
        close(output)
        return (process.wait(), String(decoding: bytes, as: UTF8.self))
    }

    /// Blocks until one of the descriptors is ready. Returns false if the deadline passes first.
    package static func poll(
        _ descriptors: inout [pollfd],
        until deadline: MonotonicTime
    ) throws(Failure) -> Bool {
        while case let remaining = deadline.milliseconds(since: .now), remaining > 0 {
            let count = nfds_t(descriptors.count)
            let ready = Glibc.poll(&descriptors, count, Int32(clamping: remaining))
            if ready > 0 { return true }
            if ready < 0, errno != EINTR { throw Failure("poll", code: errno) }
        }
        return false
    }
}
