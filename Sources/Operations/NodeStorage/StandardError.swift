import Logging
import Observability

/// Writes `text` and a newline to standard error. In the journal, each line has the priority `err`.
package func writeError(_ text: String) {
    for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
        LogSink.standardError.write(line: line + "\n", level: .error)
    }
}
