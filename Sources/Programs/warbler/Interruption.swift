import Glibc
import Synchronization

/// A record of the signals that ask a command to end, for commands that must clean up first.
enum Interruption {
    private static let flag = Atomic(false)

    static var hasOccurred: Bool { flag.load(ordering: .relaxed) }

    /// Makes the signals set `hasOccurred` and interrupt system calls instead of ending the process.
    static func install(for signals: [Int32]) {
        // A signal handler must not be the first to use a lazily initialised variable.
        _ = hasOccurred
        for number in signals {
            signal(number) { _ in Interruption.flag.store(true, ordering: .relaxed) }
            // Otherwise the wait for a child would continue without passing the signal on.
            var action = sigaction()
            sigaction(number, nil, &action)
            action.sa_flags &= ~SA_RESTART
            sigaction(number, &action, nil)
        }
    }
}
