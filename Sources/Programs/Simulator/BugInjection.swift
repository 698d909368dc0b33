#if PLANTED_BUGS
import Primitives
#endif

/// The switch for bugs that are deliberately planted in test builds, to prove that the simulator
/// detects them.
package enum BugInjection {
    /// The names of the available bugs. The list is empty unless `PLANTED_BUGS` is defined.
    package static var bugs: [String] {
        var names: [String] = []
        list(into: &names)
        return names
    }

    private static func list(into names: inout [String]) {
        #if PLANTED_BUGS
        names = PlantedBug.allCases.map(\.rawValue)
        #endif
    }

    /// Activates a bug. Call this before the first run.
    package static func plant(_ name: String) {
        #if PLANTED_BUGS
        PlantedBug.active = PlantedBug(rawValue: name)
        #endif
    }
}
