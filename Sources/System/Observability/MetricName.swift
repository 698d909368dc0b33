/// The definition of a Prometheus metric: its name, type, labels and help text.
///
/// Names follow https://prometheus.io/docs/practices/naming/: they use base units, and the name of
/// a counter ends in `_total`.
package struct MetricName: Sendable {
    /// The Prometheus metric type.
    package enum Kind: String, Sendable { case counter, gauge, histogram }

    /// The complete name, as it appears in `/metrics`.
    package let name: String
    package let kind: Kind
    package let help: String
    package let labels: [String]
    /// Upper bounds of a histogram's buckets, ascending.
    package let buckets: [Double]

    init(
        _ kind: Kind,
        _ name: String,
        labels: [String] = [],
        buckets: [Double] = [],
        _ help: String
    ) {
        self.name = name
        self.kind = kind
        self.help = help
        self.labels = labels
        self.buckets = buckets
    }
}
