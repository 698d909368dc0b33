import Synchronization

/// The registry of a node's metrics, indexed by name and label values.
///
/// A lookup takes a lock, so keep the returned instrument where possible. Each metric has at most
/// `labelSetsMax` label sets. Further ones are counted under the value `other`, so that clients
/// cannot cause unbounded memory use.
package final class Metrics: Sendable {
    package static let labelSetsMax = 1_024

    /// One value of a metric family, with its label values.
    package struct Sample: Sendable {
        package var values: [String]
        package var value: Double

        package init(_ value: Double, _ values: String...) {
            self.values = values
            self.value = value
        }
    }

    private struct Key: Hashable {
        let name: String
        let values: [String]
    }

    private enum Instrument: Sendable {
        case counter(Counter)
        case gauge(Gauge)
        case histogram(Histogram)
        case reading(@Sendable () -> Double)
        case family(@Sendable () -> [Sample])
    }

    private struct State {
        var instruments: [Key: Instrument] = [:]
        var setsByName: [String: Int] = [:]
    }

    private let state = Mutex(State())

    package init() {}

    package func counter(_ name: MetricName, _ values: String...) -> Counter {
        precondition(name.kind == .counter, "\(name.name) is not a counter")
        guard case .counter(let counter) = find(name, values, make: { .counter(Counter()) })
        else { preconditionFailure("\(name.name) is already registered with another type") }
        return counter
    }

    package func gauge(_ name: MetricName, _ values: String...) -> Gauge {
        precondition(name.kind == .gauge, "\(name.name) is not a gauge")
        guard case .gauge(let gauge) = find(name, values, make: { .gauge(Gauge()) })
        else { preconditionFailure("\(name.name) is already registered with another type") }
        return gauge
    }

    package func histogram(_ name: MetricName, _ values: String...) -> Histogram {
        precondition(name.kind == .histogram, "\(name.name) is not a histogram")
        let make = { Instrument.histogram(Histogram(bounds: name.buckets)) }
        guard case .histogram(let histogram) = find(name, values, make: make)
        else { preconditionFailure("\(name.name) is already registered with another type") }
        return histogram
    }

    /// Registers a gauge whose value is computed on each scrape, on the scraping thread.
    package func gauge(
        _ name: MetricName,
        _ values: String...,
        reading: @escaping @Sendable () -> Double
    ) {
        precondition(name.kind == .gauge, "\(name.name) is not a gauge")
        precondition(values.count == name.labels.count, "wrong number of labels for \(name.name)")
        state.withLock {
            $0.instruments[Key(name: name.name, values: values)] = .reading(reading)
        }
    }

    /// Registers a counter that is maintained elsewhere and read on each scrape.
    package func counter(
        _ name: MetricName,
        _ values: String...,
        reading: @escaping @Sendable () -> Double
    ) {
        precondition(name.kind == .counter, "\(name.name) is not a counter")
        precondition(values.count == name.labels.count, "wrong number of labels for \(name.name)")
        state.withLock {
            $0.instruments[Key(name: name.name, values: values)] = .reading(reading)
        }
    }

    /// Registers a metric whose label sets change over time, such as one per node. It is read on
    /// each scrape.
    package func family(_ name: MetricName, reading: @escaping @Sendable () -> [Sample]) {
        state.withLock { $0.instruments[Key(name: name.name, values: [])] = .family(reading) }
    }

    /// Returns the sum of a histogram over all of its label sets. The counts correspond to
    /// `name.buckets`.
    package func total(of name: MetricName) -> Histogram.Snapshot {
        var total = Histogram(bounds: name.buckets).snapshot
        for case (let key, .histogram(let histogram)) in state.withLock(\.instruments)
        where key.name == name.name {
            let snapshot = histogram.snapshot
            total.counts = zip(total.counts, snapshot.counts).map { $0 + $1 }
            total.sum += snapshot.sum
        }
        return total
    }

    /// Returns the value of a counter for each of its label sets.
    package func counts(of name: MetricName) -> [(values: [String], count: UInt64)] {
        state.withLock(\.instruments).compactMap { key, instrument in
            guard key.name == name.name, case .counter(let counter) = instrument else { return nil }
            return (key.values, UInt64(counter.count))
        }
    }

    private func find(
        _ name: MetricName,
        _ values: [String],
        make: () -> Instrument
    ) -> Instrument {
        precondition(values.count == name.labels.count, "wrong number of labels for \(name.name)")
        return state.withLock { state in
            var key = Key(name: name.name, values: values)
            if let known = state.instruments[key] { return known }
            let sets = state.setsByName[name.name, default: 0]
            if sets >= Self.labelSetsMax {
                key = Key(name: name.name, values: values.map { _ in "other" })
                if let known = state.instruments[key] { return known }
            }
            let made = make()
            state.instruments[key] = made
            state.setsByName[name.name] = sets + 1
            return made
        }
    }

    // MARK: Exposition

    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// Returns all metrics in the Prometheus text format, in the order of `MetricName.all`.
    package func prometheusText() -> String {
        let instruments = state.withLock(\.instruments)
        var byName: [String: [(values: [String], instrument: Instrument)]] = [:]
        for (key, instrument) in instruments {
            byName[key.name, default: []].append((key.values, instrument))
        }
        var text = ""
        for name in MetricName.all {
            guard let family = byName[name.name] else { continue }
            text += "# HELP \(name.name) \(name.help)\n"
            text += "# TYPE \(name.name) \(name.kind.rawValue)\n"
            for (values, instrument) in family.sorted(by: {
                $0.values.lexicographicallyPrecedes($1.values)
            }) {
                Self.write(name, values, instrument, to: &text)
            }
        }
        return text
    }

    private static func write(
        _ name: MetricName,
        _ values: [String],
        _ instrument: Instrument,
        to text: inout String
    ) {
        let labels = Array(zip(name.labels, values))
        switch instrument {
        case .counter(let counter):
            text += TextFormat.sample(name.name, labels, Double(counter.count))
        case .gauge(let gauge):
            text += TextFormat.sample(name.name, labels, gauge.value)
        case .reading(let read):
            text += TextFormat.sample(name.name, labels, read())
        case .family(let read):
            for one in read() {
                let labels = Array(zip(name.labels, one.values))
                text += TextFormat.sample(name.name, labels, one.value)
            }
        case .histogram(let histogram):
            let snapshot = histogram.snapshot
            var running = 0
            for (bound, count) in zip(histogram.bounds + [.infinity], snapshot.counts) {
                running += count
                text += TextFormat.sample(
                    name.name + "_bucket",
                    labels + [("le", TextFormat.number(bound))],
                    Double(running)
                )
            }
            text += TextFormat.sample(name.name + "_count", labels, Double(running))
            text += TextFormat.sample(name.name + "_sum", labels, snapshot.sum)
        }
    }
}

/// The Prometheus text format: https://prometheus.io/docs/instrumenting/exposition_formats/.
private enum TextFormat {
    static func sample(_ name: String, _ labels: [(String, String)], _ value: Double) -> String {
        guard !labels.isEmpty else { return "\(name) \(number(value))\n" }
        let pairs = labels.map { "\($0.0)=\"\(escaped($0.1))\"" }.joined(separator: ",")
        return "\(name){\(pairs)} \(number(value))\n"
    }

    static func number(_ value: Double) -> String {
        if value.isInfinite { return value > 0 ? "+Inf" : "-Inf" }
        if value == value.rounded(), abs(value) < 1e15 { return String(Int64(value)) }
        return String(value)
    }

    static func escaped(_ text: String) -> String {
        var result = ""
        for character in text.unicodeScalars {
            switch character {
            case "\\": result += "\\\\"
            case "\"": result += "\\\""
            case "\n": result += "\\n"
            default: result.unicodeScalars.append(character)
            }
        }
        return result
    }
}
