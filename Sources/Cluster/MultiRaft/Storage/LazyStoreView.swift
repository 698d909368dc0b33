package import KeyValue
import Synchronization

/// A store snapshot that is taken lazily, on the first read.
///
/// It is at least as recent as a snapshot taken at creation. If nothing is read, it pins no data in
/// the store.
package final class LazyStoreView<Store: KeyValueStore>: KeyValueReader {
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
    /// Like `view`, but takes the snapshot lazily, for callers that may not read anything.
    package func lazyView() -> NodeView<LazyStoreView<Store>> {
        view(isServed: true) { LazyStoreView(of: $0) }
    }

    func view<View: KeyValueReader>(isServed: Bool, _ makeView: (Store) -> View) -> NodeView<View> {
        // Read the positions first, so that the snapshot contains at least these entries.
        let positions = shared.positions()
        return NodeView(
            view: makeView(stateStore),
            spaces: shared.spaces,
            positions: positions,
            withheld: isServed ? Set(shared.faults.keys) : []
        )
    }
}
