/// Returns an argument for a suggested command, quoted if a shell would split or expand it.
package func shellQuoted(_ word: String) -> String {
    let punctuation: Set<Character> = ["/", ".", "_", ":", "-"]
    let isPlain = word.allSatisfy { $0.isLetter || $0.isNumber || punctuation.contains($0) }
    let parts = word.split(separator: "'" as Character, omittingEmptySubsequences: false)
    let escaped: String = parts.joined(separator: "'\\''")
    return isPlain ? word : "'\(escaped)'"
}
