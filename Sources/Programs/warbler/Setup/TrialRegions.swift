import AdminProtocol
import Primitives

/// The regions of a trial cluster, which `--regions` lists. The first is the home region.
struct TrialRegions {
    private let names: [String]

    /// Parses a list that is separated by commas.
    init(_ text: String) throws {
        names = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        try require(
            names.allSatisfy(LocationLabel.isValid),
            "The name of a region must consist of \(LocationLabel.rule)."
        )
        try require(
            Set(names).count == names.count && names.count <= TrialCluster.sizeMax,
            "List up to \(TrialCluster.sizeMax) different regions."
        )
    }

    private var survivesRegion: Bool { names.count >= 3 }

    /// The smallest number of nodes with which every region has its own rooms.
    var nodesMin: Int { survivesRegion ? names.count : 3 * names.count }

    /// The policy with the strongest goal that this number of regions allows.
    var policy: PlacementRequest {
        PlacementRequest(homeRegion: names[0], survive: survivesRegion ? "region" : "zone")
    }

    /// Returns the location of a node. Nodes are numbered from 1 and assigned to regions in turn.
    func location(of number: Int) -> (region: String, zone: String) {
        let (round, index) = (number - 1).quotientAndRemainder(dividingBy: names.count)
        return (names[index], "\(names[index])-\(round + 1)")
    }
}
