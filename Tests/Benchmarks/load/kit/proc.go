package kit

// Machine accounting during a measurement: the load average and the CPU time of the server,
// the load generator and all other processes. On a shared machine, the last figure shows
// whether a result is reliable.

import (
	"bufio"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const userHz = 100 // USER_HZ is 100 on every Linux this runs on

// ProcSet is the processes of the server under test: the Roots and, if Tree is
// set, all their descendants.
type ProcSet struct {
	Roots []int
	Tree  bool
}

// pids lists the root pids and, if tree is set, all their descendants.
func (p ProcSet) pids() []int {
	if len(p.Roots) == 0 {
		return nil
	}
	if !p.Tree {
		return p.Roots
	}
	parent := map[int]int{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, d := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(d))
		if f := statFields(pid); f != nil {
			parent[pid], _ = strconv.Atoi(f[1])
		}
	}
	in := map[int]bool{}
	for _, r := range p.Roots {
		in[r] = true
	}
	for changed := true; changed; {
		changed = false
		for pid, pp := range parent {
			if in[pp] && !in[pid] {
				in[pid], changed = true, true
			}
		}
	}
	var out []int
	for pid := range in {
		out = append(out, pid)
	}
	return out
}

// statFields returns /proc/pid/stat after the command name: [0]=state [1]=ppid.
func statFields(pid int) []string {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return nil
	}
	i := strings.LastIndexByte(string(b), ')')
	if i < 0 {
		return nil
	}
	return strings.Fields(string(b[i+1:]))
}

// cpu is the CPU seconds used so far by the set (and children already reaped).
func (p ProcSet) cpu() float64 {
	var ticks int64
	for _, pid := range p.pids() {
		if f := statFields(pid); len(f) > 15 {
			for _, i := range []int{11, 12, 13, 14} {
				v, _ := strconv.ParseInt(f[i], 10, 64)
				ticks += v
			}
		}
	}
	return float64(ticks) / userHz
}

// Memory returns summed RSS and PSS in bytes. PSS divides shared pages between
// their users, so it is the fair number for a server of many processes.
func (p ProcSet) Memory() (rss, pss int64) {
	for _, pid := range p.pids() {
		f, err := os.Open("/proc/" + strconv.Itoa(pid) + "/smaps_rollup")
		if err != nil {
			continue
		}
		s := bufio.NewScanner(f)
		for s.Scan() {
			w := strings.Fields(s.Text())
			if len(w) == 3 {
				kb, _ := strconv.ParseInt(w[1], 10, 64)
				switch w[0] {
				case "Rss:":
					rss += kb << 10
				case "Pss:":
					pss += kb << 10
				}
			}
		}
		f.Close()
	}
	return
}

func loadAvg() float64 {
	b, _ := os.ReadFile("/proc/loadavg")
	f := strings.Fields(string(b))
	if len(f) == 0 {
		return 0
	}
	v, _ := strconv.ParseFloat(f[0], 64)
	return v
}

// machineCPU returns busy and stolen CPU seconds of the whole machine.
func machineCPU() (busy, steal float64) {
	b, _ := os.ReadFile("/proc/stat")
	f := strings.Fields(strings.SplitN(string(b), "\n", 2)[0])
	v := func(i int) float64 {
		if i >= len(f) {
			return 0
		}
		n, _ := strconv.ParseFloat(f[i], 64)
		return n / userHz
	}
	return v(1) + v(2) + v(3) + v(6) + v(7), v(8) // user nice system irq softirq
}

func selfCPU() float64 {
	var r syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return float64(r.Utime.Sec+r.Stime.Sec) + float64(r.Utime.Usec+r.Stime.Usec)/1e6
}

// Window samples the machine at the start and end of a measured interval.
type Window struct {
	set                        ProcSet
	t0                         time.Time
	load0, srv0, self0, b0, s0 float64
}

func OpenWindow(set ProcSet) *Window {
	w := &Window{set: set, t0: time.Now(), load0: loadAvg(), srv0: set.cpu(), self0: selfCPU()}
	w.b0, w.s0 = machineCPU()
	return w
}

// Machine is the machine's state over one phase; CPU figures are in cores.
type Machine struct {
	LoadStart float64 `json:"load1_start"`
	LoadEnd   float64 `json:"load1_end"`
	ServerCPU float64 `json:"server_cores"`
	ClientCPU float64 `json:"client_cores"`
	OtherCPU  float64 `json:"other_cores"`
	StealCPU  float64 `json:"steal_cores"`

	ServerSeconds float64
}

func (w *Window) Close() Machine {
	sec := time.Since(w.t0).Seconds()
	b, s := machineCPU()
	m := Machine{LoadStart: w.load0, LoadEnd: loadAvg()}
	m.ServerSeconds = w.set.cpu() - w.srv0
	m.ServerCPU = m.ServerSeconds / sec
	m.ClientCPU = (selfCPU() - w.self0) / sec
	m.OtherCPU = (b-w.b0)/sec - m.ServerCPU - m.ClientCPU
	if m.OtherCPU < 0 {
		m.OtherCPU = 0
	}
	m.StealCPU = (s - w.s0) / sec
	return m
}
