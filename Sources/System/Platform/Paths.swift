import Glibc

/// Returns the absolute path of an existing file, without symbolic links. On failure, returns nil and
/// sets `errno`.
package func resolvedPath(_ path: String) -> String? {
    guard let resolved = realpath(path, nil) else { return nil }
    defer { free(resolved) }
    return String(cString: resolved)
}
