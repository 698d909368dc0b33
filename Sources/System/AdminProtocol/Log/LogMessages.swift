extension RebuildResponse {
    package init(entries: Int64, rows: Int64, differences: [Difference]) {
        (self.entries, self.rows, self.differences) = (entries, rows, differences)
        equal = differences.isEmpty
        firstDifference = differences.first
    }
}
