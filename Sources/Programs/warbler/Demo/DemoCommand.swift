import ArgumentParser
import Glibc

/// The `warbler demo` command.
struct DemoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Run a temporary cluster with sample data, and test a failover and a restore.",
        discussion: """
            The command starts three nodes on free loopback ports, with a sample organisation, \
            running conversations and a backup. It prints how to sign in to the console and to a \
            Matrix client. It needs no root access and does not affect an installed server.

            It then reads these commands from standard input, one per line:

            \(Demo.commands)

            After each test, a client reads the rooms, and the command compares the event IDs with \
            those of all acknowledged messages. A restore loses the messages of the last few \
            seconds, which have not reached the backup. The command counts them separately.

            All files are in a new directory in $TMPDIR or /var/tmp. The end of the input and \
            Ctrl-C have the same effect as `quit`. The exit status is 2 if any other acknowledged \
            message was missing. See `warbler guide QuickStart#1-try-the-demonstration`.
            """
    )

    func run() throws {
        #if DEBUG
        try buildServer()
        #endif
        umask(0o077)
        Interruption.install(for: [SIGINT, SIGTERM, SIGHUP, SIGPIPE])
        let cluster = try DemoCluster(in: fullPath(environmentValue("TMPDIR") ?? "/var/tmp"))
        var demo: Demo?
        var failure: (any Error)?
        do {
            demo = try Demo(cluster)
            while let line = readCommand(), line != "quit" { try demo?.perform(line) }
        } catch {
            // Ctrl-C also stops the nodes, which causes errors.
            if !Interruption.hasOccurred { failure = error }
        }
        try cluster.remove()
        Terminal.show("Stopped the nodes and deleted \(cluster.directory).")
        if let failure { throw Outcome.fail("\(failure)", Outcome.refused) }
        if demo?.hasFailedCheck == true { throw Outcome.checkFailed }
    }

    #if DEBUG
    /// Builds the server in the checkout, because `swift run warbler demo` builds only the CLI.
    private func buildServer() throws {
        // A debug build is in CHECKOUT/.build/PLATFORM/debug.
        let checkout = parent(of: parent(of: parent(of: parent(of: OfflineNode.daemonPath))))
        guard exists(checkout + "/Package.swift") else { return }
        Terminal.show("Building warblerd. The first build takes several minutes.")
        _ = try runTool(["swift", "build", "--package-path", checkout, "--product", "warblerd"])
    }
    #endif

    /// Returns the next line without its spaces, or nil if the input ends or the output is closed.
    private func readCommand() -> String? {
        if Terminal.isInteractive { Terminal.note("\ndemo> ") } else { Terminal.show("") }
        var line: [UInt8] = []
        // `readLine` would block until the next line, regardless of signals and of the output.
        while !Interruption.hasOccurred {
            var streams = [
                pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0),
                pollfd(fd: STDOUT_FILENO, events: 0, revents: 0),
            ]
            guard poll(&streams, 2, 200) > 0 else { continue }
            guard streams[1].revents == 0 else { return nil }
            var byte: UInt8 = 0
            let isAtEnd = read(STDIN_FILENO, &byte, 1) != 1
            if isAtEnd, line.isEmpty { return nil }
            if isAtEnd || byte == UInt8(ascii: "\n") {
                return String(decoding: line, as: UTF8.self).filter { !$0.isWhitespace }
            }
            if line.count < 100 { line.append(byte) }
        }
        return nil
    }
}
