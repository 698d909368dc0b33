import Glibc

/// Returns this thread's CPU time in seconds, which other load on the machine does not distort.
func threadSeconds() -> Double { seconds(of: CLOCK_THREAD_CPUTIME_ID) }

/// Returns the CPU time of the whole process in seconds, including RocksDB's threads.
func processSeconds() -> Double { seconds(of: CLOCK_PROCESS_CPUTIME_ID) }

/// Returns the monotonic time in seconds, for measurements that include waiting for a disk.
func wallSeconds() -> Double { seconds(of: CLOCK_MONOTONIC) }

private func seconds(of clock: clockid_t) -> Double {
    var time = timespec()
    clock_gettime(clock, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}

func median(_ values: [Double]) -> Double {
    let sorted = values.sorted()
    precondition(!sorted.isEmpty, "nothing was measured")
    return sorted.count % 2 == 1
        ? sorted[sorted.count / 2] : (sorted[sorted.count / 2 - 1] + sorted[sorted.count / 2]) / 2
}

/// Formats a value with two decimal places below 10, one below 1,000 and none otherwise.
func formatted(_ value: Double) -> String {
    let digits = value < 10 ? 100.0 : value < 1_000 ? 10.0 : 1.0
    let rounded = (value * digits).rounded() / digits
    return digits == 1 ? "\(Int(rounded))" : "\(rounded)"
}

/// Prints a measurement with its name and unit, and whether it reaches `target` if one is given.
func report(_ name: String, _ value: Double, _ unit: String, target: Double? = nil) {
    let padding = String(repeating: " ", count: max(1, 44 - name.utf8.count))
    let comparison = target.map {
        value >= $0
            ? "  (at least \(formatted($0)): reached)" : "  (at least \(formatted($0)): MISSED)"
    }
    print("\(name)\(padding)\(formatted(value)) \(unit)\(comparison ?? "")")
}
