import Primitives

/// Who may wait for a hash: so many in all, and from one site no more than a quarter of them, so that nobody
/// keeps everybody else out.
package struct WaitingRoom: Sendable {
    private let places: Int
    private var taken = 0
    private var bySite: [ByteString: Int] = [:]
    private var isClosed = false

    package init(places: Int) { self.places = places }

    /// False where there is no room; true obliges to `leave`.
    package mutating func enter(_ site: String) -> Bool {
        let site = ByteString(site)
        let here = bySite[site] ?? 0
        guard !isClosed, taken < places, here < max(1, places / 4) else { return false }
        taken += 1
        bySite[site] = here + 1
        return true
    }

    package mutating func leave(_ site: String) {
        let site = ByteString(site)
        guard let here = bySite[site] else { preconditionFailure("who leaves has entered") }
        taken -= 1
        bySite[site] = here == 1 ? nil : here - 1
    }

    package mutating func close() { isClosed = true }
}
