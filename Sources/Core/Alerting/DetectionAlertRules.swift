package import Homeserver
import Primitives

extension AlertObservation {
    /// The number of detections of one kind with an alert of their own. An attacker can therefore
    /// neither flood the channels nor use a cheap kind of attack to hide another kind.
    private static let detectionsMax = 10

    /// Raises an alert for each open detection. The alerts name no user and no address.
    ///
    /// - Parameter detections: The open detections, oldest first.
    /// - Parameter firing: The alerts that are firing. They last as long as their detections.
    package init(detections: [(id: String, kind: String)], firing: Set<AlertKey>) {
        self.init(from: .detections)
        for (kind, all) in Dictionary(grouping: detections, by: \.kind) {
            // The newest come first, because a flood evicts the oldest detections, and each eviction
            // would resolve one alert and raise another.
            let keys = all.reversed().map { AlertKey(.detection, named: $0.id) }
            let ordered = keys.filter(firing.contains) + keys.filter { !firing.contains($0) }
            let words = kind.split(separator: "_").joined(separator: " ")
            for key in ordered.prefix(Self.detectionsMax) {
                add(.detection, key.target.raw, "Open detection: \(words).")
            }
            guard all.count > Self.detectionsMax else { continue }
            add(.detection, kind, isCritical: true, "\(all.count) open detections: \(words).")
        }
    }
}
