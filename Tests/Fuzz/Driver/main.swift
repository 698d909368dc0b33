import FuzzTargets
import Glibc

// Runs libFuzzer on one target. libFuzzer ignores options that start with two hyphens and passes
// them on to its child processes, so `-fork` and `-minimize_crash` work.

/// Runs libFuzzer's driver, which calls `callback` with each input.
@_silgen_name("LLVMFuzzerRunDriver")
func runLibFuzzer(
    _ argc: UnsafeMutablePointer<Int32>,
    _ argv: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ callback: @convention(c) (UnsafePointer<UInt8>?, Int) -> Int32
) -> Int32

extension FuzzTarget {
    static let selected = allCases.first { CommandLine.arguments.contains("--target=\($0)") }
}

@_cdecl("LLVMFuzzerTestOneInput")
func testOneInput(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    do {
        try FuzzTarget.selected?.check(Array(UnsafeBufferPointer(start: bytes, count: count)))
    } catch {
        fatalError("Property violated: \(error)")
    }
    return 0
}

guard FuzzTarget.selected != nil else {
    let names = FuzzTarget.allCases.map(\.rawValue).joined(separator: "|")
    print("Usage: warbler-fuzz --target=\(names) [-help=1] [LIBFUZZER_OPTION...] [CORPUS|FILE...]")
    exit(CommandLine.arguments.contains("--help") ? 0 : 2)
}
// libFuzzer saves a failing input in its signal handlers, and installs them only if none exist.
// The Swift runtime has installed its own.
for number in [SIGABRT, SIGFPE, SIGILL, SIGTRAP] { signal(number, SIG_DFL) }
var (argc, argv) = (CommandLine.argc, CommandLine.unsafeArgv)
exit(runLibFuzzer(&argc, &argv, testOneInput))
