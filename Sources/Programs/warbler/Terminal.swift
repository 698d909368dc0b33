import ArgumentParser
import Glibc
import Platform

/// The CLI's terminal input and output.
enum Terminal {
    static var hasErrorTerminal: Bool { isatty(STDERR_FILENO) == 1 }
    static var isInteractive: Bool { hasErrorTerminal && isatty(STDIN_FILENO) == 1 }

    static func printError(_ message: String) { write("warbler: \(message)\n", to: STDERR_FILENO) }

    static func note(_ text: String) { write(text, to: STDERR_FILENO) }

    static func show(_ text: String) { write(text + "\n", to: STDOUT_FILENO) }

    /// Asks a question, and fails the command with the message `cancelled` unless the answer is
    /// `yes`.
    static func confirm(_ question: String, cancelled: String) throws {
        note("\(question) [yes/no] ")
        guard readLine() == "yes" else { throw Outcome.fail(cancelled, Outcome.refused) }
    }

    /// Replaces this process with `qrencode`, which displays the text as a QR code.
    ///
    /// The function returns if there is no terminal or `qrencode` is not installed. The caller has
    /// already printed the text.
    static func endWithQRCode(of text: String) {
        guard isatty(STDOUT_FILENO) == 1 else { return }
        _ = withCStrings(["qrencode", "-t", "UTF8", "-m", "2", text]) { execvp("qrencode", $0) }
    }

    private static func write(_ text: String, to descriptor: Int32) {
        let bytes = Array(text.utf8)
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return }
            sent += count
        }
    }

    /// Prompts twice for a password without echo, or reads the first line of standard input if that
    /// is not a terminal.
    ///
    /// Returns nil if the input ends or the two passwords differ.
    static func readPassword(for name: String) -> String? {
        guard isatty(STDIN_FILENO) == 1 else { return readLine(strippingNewline: true) }
        var saved = termios()
        guard tcgetattr(STDIN_FILENO, &saved) == 0 else { return nil }
        var hidden = saved
        hidden.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden)
        defer { tcsetattr(STDIN_FILENO, TCSADRAIN, &saved) }
        note("Password for \(name): ")
        let first = readLine(strippingNewline: true)
        note("\nConfirm password:  ")
        let second = readLine(strippingNewline: true)
        note("\n")
        guard let first, first == second else {
            printError("The passwords do not match.")
            return nil
        }
        return first
    }
}
