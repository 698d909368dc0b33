import Glibc

/// A command that benchmarks individual components without a server.
///
/// Each result is printed with its target, if it has one. A two-second run on a busy machine is not
/// a meaningful measurement.
@main
enum MicroBenchmarks {
    static func main() throws {
        var seconds = 10.0
        var directory = "."
        var parts: [String] = []
        var arguments = CommandLine.arguments.dropFirst().makeIterator()
        while let argument = arguments.next() {
            switch argument {
            case "--seconds":
                guard let text = arguments.next(), let number = Double(text), number > 0 else {
                    usage()
                }
                seconds = number
            case "--folder":
                guard let path = arguments.next() else { usage() }
                directory = path
            case "json", "raft", "append", "audit": parts.append(argument)
            default: usage()
            }
        }
        if parts.isEmpty { parts = ["json", "raft", "append", "audit"] }
        for part in parts {
            switch part {
            case "json": try JSONBenchmark().run(seconds: seconds / 2)
            case "raft":
                var benchmark = try ReplicationBenchmark()
                try benchmark.run(seconds: seconds / 2)
            case "audit": try measureAudit(seconds: seconds, in: directory)
            default: try AppendBenchmark(directory: directory).run(seconds: seconds)
            }
        }
    }

    private static func usage() -> Never {
        print("usage: micro-benchmarks [json|raft|append|audit]... [--seconds N] [--folder DIR]")
        exit(64)
    }
}
