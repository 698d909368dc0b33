package kit

import (
	"encoding/json"
	"fmt"
	"os"
	"sort"
	"strings"
)

// CompareMain prints reports side by side. Each argument is label=file[,file...];
// several files of one label are repeated runs: the median is shown, with the
// spread (max-min)/median. The last label is the baseline: "x" columns say how
// many times better (>1) or worse (<1) a system is than it.
func CompareMain(args []string) int {
	if len(args) < 1 {
		fmt.Fprintln(os.Stderr, "usage: mxload compare label=a.json[,b.json...] ... baseline=c.json")
		return 1
	}
	type cell struct{ v []float64 }
	type key struct{ phase, metric string }
	var labels []string
	cells := map[key]map[string]*cell{}
	meta := map[key]Metric{}
	problems := map[string]map[string]int64{}
	other := map[string]map[string]float64{}
	var order []key
	for _, a := range args {
		i := strings.IndexByte(a, '=')
		if i < 0 {
			fmt.Fprintln(os.Stderr, "not label=file:", a)
			return 1
		}
		label := a[:i]
		labels = append(labels, label)
		problems[label] = map[string]int64{}
		other[label] = map[string]float64{}
		for _, file := range strings.Split(a[i+1:], ",") {
			b, err := os.ReadFile(file)
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				return 1
			}
			var r Report
			if err := json.Unmarshal(b, &r); err != nil {
				fmt.Fprintln(os.Stderr, file, err)
				return 1
			}
			for _, p := range r.Phases {
				problems[label][p.Name] += p.Bad()
				if o := p.Machine.OtherCPU + p.Machine.StealCPU; o > other[label][p.Name] {
					other[label][p.Name] = o
				}
				for _, m := range p.Metrics {
					k := key{p.Name, m.Name}
					if cells[k] == nil {
						cells[k] = map[string]*cell{}
						meta[k] = m
						order = append(order, k)
					}
					if cells[k][label] == nil {
						cells[k][label] = &cell{}
					}
					cells[k][label].v = append(cells[k][label].v, m.Value)
				}
			}
		}
	}
	median := func(c *cell) (float64, string) {
		v := append([]float64(nil), c.v...)
		sort.Float64s(v)
		m := v[len(v)/2]
		if len(v)%2 == 0 {
			m = (v[len(v)/2-1] + v[len(v)/2]) / 2
		}
		if len(v) == 1 || m == 0 {
			return m, ""
		}
		return m, fmt.Sprintf(" ±%.0f%%", (v[len(v)-1]-v[0])/m*50)
	}
	yard := labels[len(labels)-1]
	phase := ""
	for _, k := range order {
		if k.phase != phase {
			phase = k.phase
			fmt.Printf("\n== %s\n   %-34s", phase, "")
			for _, l := range labels {
				fmt.Printf(" %20s", l)
				if l != yard {
					fmt.Printf(" %8s", "x")
				}
			}
			fmt.Println()
		}
		m := meta[k]
		fmt.Printf("   %-34s", m.Name+" "+m.Unit)
		for _, l := range labels {
			c := cells[k][l]
			if c == nil {
				fmt.Printf(" %20s", "-")
				if l != yard {
					fmt.Printf(" %8s", "")
				}
				continue
			}
			v, spread := median(c)
			fmt.Printf(" %20s", number(v)+spread)
			if l == yard {
				continue
			}
			ratio := ""
			if y := cells[k][yard]; y != nil && m.Better != Info {
				w, _ := median(y)
				if m.Better == Lower && v > 0 {
					ratio = fmt.Sprintf("%.2f", w/v)
				} else if m.Better == Higher && w > 0 {
					ratio = fmt.Sprintf("%.2f", v/w)
				}
			}
			fmt.Printf(" %8s", ratio)
		}
		fmt.Println()
	}
	fmt.Println("\nchecks failed + errors (all must be 0), and the most CPU used by other processes (cores):")
	for _, l := range labels {
		var n int64
		var o float64
		for ph, v := range problems[l] {
			n += v
			if other[l][ph] > o {
				o = other[l][ph]
			}
		}
		fmt.Printf("   %-20s problems %d   others %.2f\n", l, n, o)
	}
	fmt.Printf("x: how many times better than %s (>1 is better)\n", yard)
	return 0
}
