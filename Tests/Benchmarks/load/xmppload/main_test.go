package main

import (
	"testing"

	"warbler/bench/kit"
)

// Verifies that the correctness checks detect faulty deliveries.
func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name   string
		orders [][]int64
		bad    string
	}{
		{"correct", [][]int64{{1, 3, 2}, {1, 3, 2}}, ""},
		{"lost", [][]int64{{1, 3, 2}, {1, 3}}, "lost"},
		{"lost by all", [][]int64{{1, 3}, {1, 3}}, "lost"},
		{"duplicated", [][]int64{{1, 3, 2, 2}, {1, 3, 2, 2}}, "duplicated"},
		{"reordered", [][]int64{{1, 3, 2}, {1, 2, 3}}, "receivers_disagree_on_order"},
	} {
		p := kit.NewPhase(c.name)
		check(p, []int64{1, 2, 3}, c.orders)
		if (p.Bad() == 0) != (c.bad == "") || c.bad != "" && p.Checks[c.bad] == 0 {
			t.Errorf("%s: %v", c.name, p.Checks)
		}
	}
}
