import Glibc
import Platform
import Primitives
import Testing

/// Tests the descriptors, signals, environment, output and exit status of child processes.
@Suite("Subprocess")
struct SubprocessTests {
    @Test("A child does not inherit a descriptor that lacks O_CLOEXEC")
    func descriptorIsNotInherited() throws {
        let file = open("/dev/null", O_RDONLY)
        defer { close(file) }
        // A high number cannot be confused with a descriptor that the child opens.
        let descriptor = fcntl(file, F_DUPFD, 100)
        defer { close(descriptor) }
        try #require(fcntl(descriptor, F_GETFD) == 0)
        let listing = try Subprocess.run(["ls", "/proc/self/fd"]).output.split(separator: "\n")
        #expect(listing.contains("1"))
        #expect(listing.allSatisfy { Int($0).map { $0 <= 3 } == true })
    }

    /// Returns a signal set of a child, such as `SigBlk`, without the real-time signals.
    private func signalSet(_ field: String, preserving: [Int32] = []) throws -> UInt64 {
        let command = ["grep", field, "/proc/self/status"]
        let line = try Subprocess.run(command, preservedSignals: preserving).output
        let digits = try #require(line.split(whereSeparator: \.isWhitespace).last)
        return try #require(UInt64(digits, radix: 16)) & 0x7FFF_FFFF
    }

    @Test("A child starts with an empty signal mask")
    func signalMask() throws {
        var (blocked, previous) = (sigset_t(), sigset_t())
        sigaddset(&blocked, SIGTERM)
        pthread_sigmask(SIG_BLOCK, &blocked, &previous)
        defer { pthread_sigmask(SIG_SETMASK, &previous, nil) }
        #expect(try signalSet("SigBlk") == 0)
    }

    @Test("A child ignores only the signals that the caller preserves")
    func signalDispositions() throws {
        let previous = signal(SIGUSR2, SIG_IGN)
        defer { signal(SIGUSR2, previous) }
        #expect(try signalSet("SigIgn") == 0)
        #expect(try signalSet("SigIgn", preserving: [SIGUSR2]) == 1 << UInt64(SIGUSR2 - 1))
    }

    @Test("An explicit environment replaces the parent's environment")
    func environment() throws {
        #expect(try Subprocess.run(["env"], environment: ["A=b"]).output == "A=b\n")
        #expect(try Subprocess.run(["env"]).output.contains("PATH="))
    }

    @Test("The exit status distinguishes an exit code from a signal")
    func exitStatus() throws {
        let result = try Subprocess.run(["sh", "-c", "echo a; echo b >&2; exit 3"])
        #expect(result.status == .exited(3))
        #expect(result.output == "a\nb\n")
        #expect(try Subprocess.run(["sh", "-c", "kill $$"]).status == .signaled(SIGTERM))
    }

    @Test("A missing program causes an error that names it")
    func missingProgram() {
        let failure = #expect(throws: Subprocess.Failure.self) {
            try Subprocess.run(["/no/such/program"])
        }
        #expect(failure?.description == "/no/such/program: No such file or directory")
    }

    @Test("An output file is truncated, and null input is empty")
    func streams() throws {
        let path = "/tmp/warbler-subprocess-\(getpid())"
        defer { unlink(path) }
        for text in ["a long line", "short"] {
            let command = ["sh", "-c", "cat && echo \(text)"]
            try Subprocess(command, input: .null, output: .outputFile(path)).wait()
        }
        #expect(try Subprocess.run(["cat", path]).output == "short\n")
    }

    @Test("Polling a silent child returns false at the deadline")
    func deadline() throws {
        let (process, output) = try Subprocess.startPiped(["sleep", "60"])
        defer { close(output) }
        var descriptors = [pollfd(fd: output, events: Int16(POLLIN), revents: 0)]
        #expect(try !Subprocess.poll(&descriptors, until: .now.adding(milliseconds: 20)))
        #expect(!process.hasExited())
        process.send(SIGKILL)
        #expect(try Subprocess.poll(&descriptors, until: .distantFuture))
        #expect(process.wait() == .signaled(SIGKILL))
    }

    @Test("A child with diesWithThread is killed when the thread that started it ends")
    func parentDeath() throws {
        let (reader, writer) = try Subprocess.makePipe()
        defer { close(reader) }
        let thread = DedicatedThread {
            let command = ["sh", "-c", "printf '%10d' $$; exec sleep 60"]
            let child = try? Subprocess(command, output: .descriptor(writer), diesWithThread: true)
            close(writer)
            // The first output shows that `setpriv` has armed the signal.
            var descriptors = [pollfd(fd: reader, events: Int16(POLLIN), revents: 0)]
            if child != nil { _ = try? Subprocess.poll(&descriptors, until: .distantFuture) }
        }
        thread.start()
        thread.join()
        var bytes = [UInt8](repeating: 0, count: 10)
        try #require(read(reader, &bytes, 10) == 10)
        let id = try #require(Int32(String(decoding: bytes.drop { $0 == 0x20 }, as: UTF8.self)))
        #expect(Subprocess(adopting: id).wait() == .signaled(SIGKILL))
    }
}
