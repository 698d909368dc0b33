import Primitives

extension ClosedTimestamp {
    package static let none = ClosedTimestamp(.zero, through: .zero)
}
