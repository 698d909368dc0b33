/// A binary min-heap. Inserting or removing an element takes O(log n) time.
///
/// The order of equal elements is deterministic, but it is not the order of insertion.
@usableFromInline package struct MinHeap<Element: Comparable> {
    /// The elements in heap order. Do not modify them. The setter is for the inlinable methods.
    @usableFromInline package var elements: [Element]

    /// Creates a heap of the given elements in O(n log n) time.
    @inlinable package init(_ elements: [Element] = []) {
        // A sorted array is a heap.
        self.elements = elements.sorted()
    }

    @inlinable package var count: Int { elements.count }
    @inlinable package var isEmpty: Bool { elements.isEmpty }
    /// The smallest element, or nil if the heap is empty.
    @inlinable package var first: Element? { elements.first }

    /// Adds an element.
    @inlinable package mutating func insert(_ element: Element) {
        var child = elements.count
        elements.append(element)
        while child > 0 {
            let parent = (child - 1) / 2
            guard elements[child] < elements[parent] else { return }
            elements.swapAt(child, parent)
            child = parent
        }
    }

    /// Removes and returns the smallest element, or returns nil if the heap is empty.
    @discardableResult
    @inlinable package mutating func popFirst() -> Element? {
        guard let first = elements.first else { return nil }
        let last = elements.removeLast()
        if !elements.isEmpty { replaceFirst(with: last) }
        return first
    }

    /// Replaces the smallest element and restores the heap order. The heap must not be empty.
    @inlinable package mutating func replaceFirst(with element: Element) {
        var parent = 0
        while 2 * parent + 1 < elements.count {
            var child = 2 * parent + 1
            if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
            guard elements[child] < element else { break }
            elements[parent] = elements[child]
            parent = child
        }
        elements[parent] = element
    }
}

extension MinHeap: Sendable where Element: Sendable {}
