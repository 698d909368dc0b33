package import KeyValue
import Synchronization

/// A look at a store that is taken when something is read for the first time. It holds at least what one taken
/// at once would; and whoever reads nothing after all keeps the store from nothing.
package final class LateView<Store: KeyValueStore>: KeyValueReader {
    private let store: Store
    private let taken = Mutex<Store.View?>(nil)

    init(of store: Store) { self.store = store }

    private var view: Store.View {
        taken.withLock { taken in
            if let taken { return taken }
            let view = store.view()
            taken = view
            return view
        }
    }

    package func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        try view.get(key, in: family)
    }

    package func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        try view.multiGet(keys, in: family)
    }

    package func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        try view.scan(from: lower, to: upper, in: family, reverse: reverse, body)
    }
}

extension Node {
    /// `view`, for who may have nothing to read.
    package func lateView() -> NodeView<LateView<Store>> {
        view(isServed: true) { LateView(of: $0) }
    }

    func view<View: KeyValueReader>(isServed: Bool, _ look: (Store) -> View) -> NodeView<View> {
        // The positions first: the snapshot then holds at least these.
        let positions = shared.positions()
        return NodeView(
            view: look(stateStore),
            spaces: shared.spaces,
            positions: positions,
            withheld: isServed ? Set(shared.faults.keys) : []
        )
    }
}
