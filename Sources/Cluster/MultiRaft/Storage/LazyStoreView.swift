package import KeyValue
import Synchronization

/// A store snapshot that is taken lazily, on the first read.
///
/// It is at least as recent as a snapshot taken at creation. If nothing is read, it pins no data in
/// the store.
package final class LazyStoreView<Store: KeyValueStore>: KeyValueReader {
    private let store: Store
    private let taken = Mutex<Store.View?>(nil)
    /// Protects the rows that the reader expects until the snapshot is taken.
    private let pin: Mutex<RowSpaceLeases.ReaderPin?>

    init(of store: Store, pin: RowSpaceLeases.ReaderPin) {
        self.store = store
        self.pin = Mutex(pin)
    }

    private var view: Store.View {
        taken.withLock { taken in
            if let taken { return taken }
            let view = store.view()
            taken = view
            pin.withLock { $0 = nil }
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
        view(isServed: true) { LazyStoreView(of: $0, pin: $1) }
    }

    func view<View: KeyValueReader>(
        isServed: Bool,
        _ makeView: (Store, RowSpaceLeases.ReaderPin) -> View
    ) -> NodeView<View> {
        // The order ensures that the row spaces contain at least the entries up to the positions,
        // and that the snapshot contains these row spaces completely.
        let pin = shared.leases.readerPin
        let faults = shared.faults
        let positions = shared.positions()
        let spaces = shared.spaces
        return NodeView(
            view: withExtendedLifetime(pin) { makeView(stateStore, pin) },
            spaces: spaces,
            positions: positions,
            withheld: isServed ? Set(faults.keys).union(shared.faults.keys) : []
        )
    }
}
