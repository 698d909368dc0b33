// Command logload measures replicated appends: how many small records per second
// a cluster makes durable, and how long each takes, at several concurrencies.
//
//	logload -target etcd-grpc -url http://127.0.0.1:23790 -label etcd -json out.json
//	logload compare warbler=w.json etcd=e.json
//
// Targets:
//
//	etcd       PUT through etcd's JSON gateway (/v3/kv/put)
//	etcd-grpc  PUT through etcd's native gRPC API (HTTP/2, what its clients use)
//	nats       publish to a JetStream stream, awaiting the stream's acknowledgement
//	http       POST the entry to -url; 200 is the acknowledgement
//
// Every acknowledgement carries a position (a revision or a sequence number). logload checks
// that the positions are unique, and finally compares their count with that of the store.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"warbler/bench/kit"
)

// appender appends one record and returns the position the store gave it
// (0: this store gives none). One appender is used by one goroutine.
type appender interface {
	append(key int64, value []byte) (uint64, error)
	close()
}

// store is one system under test.
type store interface {
	// connect returns an appender for worker i of c.
	connect(i, c int) (appender, error)
	// count returns how many records of this run the store holds, or -1.
	count() (int64, error)
	close()
}

var (
	fURL     = flag.String("url", "http://127.0.0.1:23790", "client address of the store; use the leader's address if the store has one")
	fTarget  = flag.String("target", "etcd", "etcd, etcd-grpc, nats or http")
	fLabel   = flag.String("label", "", "name of the system in the report (default: the target)")
	fJSON    = flag.String("json", "", "write the report to this file")
	fSizes   = flag.String("sizes", "256,1024", "record sizes in bytes")
	fConc    = flag.String("concurrency", "1,16,64,256", "outstanding appends")
	fSeconds = flag.Duration("seconds", 5*time.Second, "length of each measurement")
	fConns   = flag.Int("conns", 8, "connections that multiplexing clients (nats, etcd-grpc) share")
	fRepl    = flag.Int("replicas", 3, "replicas of the JetStream stream")
	fPids    = flag.String("pids", "", "server process ids: report their CPU")
	fTimeout = flag.Duration("timeout", 30*time.Second, "time limit of one append")
	fRun     = flag.String("run", strconv.FormatInt(time.Now().UnixNano()/1e6%1e10, 36), "run id, part of keys")
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "compare" {
		os.Exit(kit.CompareMain(os.Args[2:]))
	}
	flag.Float64Var(&kit.Quiet, "quiet", 0, "wait before each measurement until other processes use fewer than this many cores (0: do not wait)")
	flag.DurationVar(&kit.QuietWait, "quiet-wait", 10*time.Second, "maximum duration of the -quiet wait")
	flag.Parse()
	if *fLabel == "" {
		*fLabel = *fTarget
	}
	set := kit.ProcSet{Roots: kit.Ints(*fPids), Tree: true}
	rep := &kit.Report{
		Tool: "logload 1", Label: *fLabel, Date: time.Now().Format(time.RFC3339), Bases: []string{*fURL},
		Params: map[string]string{},
		Host:   map[string]string{"cpus": strconv.Itoa(runtime.NumCPU()), "go": runtime.Version()},
	}
	flag.VisitAll(func(f *flag.Flag) { rep.Params[f.Name] = f.Value.String() })
	fmt.Printf("logload: %s at %s\n", *fLabel, *fURL)
	st, err := open()
	if err != nil {
		fatal(err)
	}
	defer st.close()
	r := &run{st: st, seen: map[uint64]bool{}}
	for _, size := range kit.Ints(*fSizes) {
		for _, c := range kit.Ints(*fConc) {
			p := kit.NewPhase(fmt.Sprintf("append %d B, %d outstanding", size, c))
			r.measure(p, set, size, c)
			p.Table(os.Stdout)
			rep.Phases = append(rep.Phases, p)
			if *fJSON != "" {
				if err := rep.Write(*fJSON); err != nil {
					fatal(err)
				}
			}
		}
	}
	var bad int64
	for _, p := range rep.Phases {
		bad += p.Bad()
	}
	fmt.Printf("\ncheck failures and errors in all measurements: %d\n", bad)
	if bad > 0 {
		os.Exit(2)
	}
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, "logload:", err)
	os.Exit(1)
}

func open() (store, error) {
	switch *fTarget {
	case "etcd":
		return openEtcd(*fURL)
	case "etcd-grpc":
		return openEtcdGRPC(*fURL)
	case "nats":
		return openNATS(*fURL)
	case "http":
		return openHTTP(*fURL)
	}
	return nil, fmt.Errorf("no target %q", *fTarget)
}

type run struct {
	st    store
	key   int64
	acked int64           // appends acknowledged so far, warm-ups included
	seen  map[uint64]bool // positions acknowledged so far
}

// worker's outcome
type outcome struct {
	lat  kit.Samples
	pos  []uint64
	errs []error
}

func (r *run) measure(p *kit.Phase, set kit.ProcSet, size, c int) {
	value := []byte(strings.Repeat("w", size))
	apps := make([]appender, c)
	for i := range apps {
		a, err := r.st.connect(i, c)
		if err != nil {
			p.Fail(err)
			p.Note("connect: %v", err)
			return
		}
		defer a.close()
		apps[i] = a
	}
	loop := func(d time.Duration) []outcome {
		out := make([]outcome, c)
		base := r.key
		r.key += 1 << 32 // workers' keys never collide
		end := time.Now().Add(d)
		var wg sync.WaitGroup
		for i := range apps {
			wg.Add(1)
			go func(i int) {
				defer wg.Done()
				o := &out[i]
				for k := int64(0); ; k++ {
					t := time.Now()
					if !t.Before(end) {
						return
					}
					pos, err := apps[i].append(base+int64(i)<<20+k, value)
					d := time.Since(t)
					if err != nil {
						o.errs = append(o.errs, err)
						time.Sleep(10 * time.Millisecond)
						continue
					}
					o.lat = append(o.lat, d)
					o.pos = append(o.pos, pos)
				}
			}(i)
		}
		wg.Wait()
		return out
	}
	var lat kit.Samples
	var reused, backwards int64
	account := func(out []outcome, count bool) {
		for _, o := range out {
			for _, e := range o.errs {
				p.Fail(e)
				p.Note("%v", e)
			}
			r.acked += int64(len(o.pos))
			last := uint64(0)
			for _, s := range o.pos {
				if s == 0 {
					continue
				}
				if r.seen[s] {
					reused++
				}
				r.seen[s] = true
				if s <= last { // one worker's appends are in order
					backwards++
				}
				last = s
			}
			if count {
				lat = append(lat, o.lat...)
			}
		}
	}
	account(loop(700*time.Millisecond), false)
	var out []outcome
	p.Timed(set, func() { out = loop(*fSeconds) })
	account(out, true)
	p.Check("position_reused", reused)
	p.Check("position_went_backwards", backwards)
	p.Metric("appends/s", "1/s", float64(len(lat))/p.Seconds, kit.Higher)
	p.AddLatency("append ", lat)
	p.PerServerCPU("appends", len(lat))
	switch n, err := r.st.count(); {
	case err != nil:
		p.Fail(err)
		p.Note("count: %v", err)
	case n >= 0 && n < r.acked:
		p.Check("lost_after_ack", r.acked-n)
	case n >= 0:
		p.Check("lost_after_ack", 0)
	}
}
