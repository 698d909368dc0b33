import WebUI

/// A line chart over time. Times are in milliseconds since the Unix epoch.
///
/// The lines are SVG that scales to the width of its card. The labels of the axes are HTML, so
/// they keep their size.
struct Chart {
    /// One line of a chart.
    struct Series {
        let name: String
        let points: [(time: Int64, value: Double)]
    }

    let series: [Series]
    let period: ClosedRange<Int64>
    /// The interval between points. A longer interval is a gap in the data and breaks the line.
    let stepMilliseconds: Int64

    /// The width and the height of the view box.
    private static let size = 1_000

    /// The highest value of the vertical axis: a round, even number.
    private var ceiling: Double {
        let highest = series.flatMap(\.points).map(\.value).filter(\.isFinite).max() ?? 0
        var power = 1.0
        while highest > 10 * power { power *= 10 }
        return [2.0, 4, 6, 8, 10].map { $0 * power }.first { $0 >= highest } ?? 10 * power
    }

    private var length: Int64 { max(1, period.upperBound - period.lowerBound) }

    /// Returns the chart with its axes.
    ///
    /// - Parameter description: The text alternative for screen readers.
    func html(_ c: ConsoleContext, description: String) -> HTML {
        let (ceiling, size) = (ceiling, String(Self.size))
        let values = [ceiling, ceiling / 2, 0].map { value -> HTML in
            "<span>\(c.decimal(value))</span>"
        }
        let times = (0...4 as ClosedRange<Int64>).map { quarter -> HTML in
            let time = period.lowerBound + quarter * length / 4
            let clock = String(c.time(time).dropLast(" UTC".count).suffix(5))
            return "<span data-clock=\"\(String(time))\">\(clock)</span>"
        }
        let grid = [0, Self.size / 2, Self.size].map { "M0 \($0)H\(size)" }.joined()
        let lines = series.enumerated().map { index, series -> HTML in
            "<g class=\"series-\(String(index))\">\(line(series, ceiling, isFilled: index == 0))</g>"
        }
        let legend = series.enumerated().map { index, series -> HTML in
            "<span class=\"series-\(String(index))\">\(series.name)</span>"
        }
        return """
            <div class="chart" role="img" aria-label="\(description)">\
            <div class="values">\(HTML(joining: values))</div>\
            <svg viewBox="0 0 \(size) \(size)" preserveAspectRatio="none" aria-hidden="true">\
            <path class="grid" d="\(grid)"/>\(HTML(joining: lines))</svg>\
            <div class="times">\(HTML(joining: times))</div></div>\
            <p class="legend">\(HTML(joining: legend))</p>
            """
    }

    private func line(_ series: Series, _ ceiling: Double, isFilled: Bool) -> HTML {
        var runs: [[(x: Int64, y: Int)]] = []
        var previous: Int64?
        for (time, value) in series.points where value.isFinite && period.contains(time) {
            if previous.map({ time - $0 > stepMilliseconds }) ?? true { runs.append([]) }
            let x = (time - period.lowerBound) * Int64(Self.size) / length
            let y = Self.size - Int(max(0, value) / ceiling * Double(Self.size))
            runs[runs.count - 1].append((x, y))
            previous = time
        }
        let shapes = runs.map { run -> HTML in
            let path = "M" + run.map { "\($0.x) \($0.y)" }.joined(separator: "L")
            guard run.count > 1 else { return "<path class=\"line dot\" d=\"\(path)h0\"/>" }
            let outline = "\(path)V\(Self.size)H\(run[0].x)z"
            let area: HTML = isFilled ? "<path class=\"area\" d=\"\(outline)\"/>" : ""
            return "\(area)<path class=\"line\" d=\"\(path)\"/>"
        }
        return HTML(joining: shapes)
    }
}
