// Command mxload generates load on a Matrix homeserver through the Client-Server API v3.
// It also checks that every member receives every acknowledged message exactly once
// and in the same order.
//
//	mxload -base http://127.0.0.1:8008 -label synapse -phases all -json out.json
//	mxload compare warbler=w1.json,w2.json synapse=s1.json,s2.json
//
// With several comma-separated base URLs, users are distributed over them round-robin.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warbler/bench/kit"
)

type options struct {
	base, label, jsonOut, phases, runID string
	insecure                            bool
	sharedSecret, regToken              string
	pids                                string
	pidTree                             bool
	setupC                              int
	users, rooms, members               int
	bodyBytes                           int
	senders                             string
	seconds                             time.Duration
	openRates                           string
	openWorkers                         int
	drain, reqTimeout                   time.Duration

	fanRooms, fanMembers, fanSenders int
	fanRate                          float64

	logins, loginC   int
	creates, createC int

	syncRooms, syncEvents, syncReps int

	history, historySenders, pageSize int
	pageReaders                       string

	joinMembers, joinSamples int

	idleConns   int
	idleSeconds time.Duration

	dayProfile, daySetup string
	dayUsers, daySurge   int
	dayInterval, dayWave time.Duration
	dayFailover          bool
	seed                 int64
}

func flags() *options {
	o := &options{}
	flag.StringVar(&o.base, "base", "http://127.0.0.1:8008", "homeserver base URL, or several separated by commas")
	flag.StringVar(&o.label, "label", "server", "name of the system under test, for the report")
	flag.StringVar(&o.jsonOut, "json", "", "write the report to this file")
	flag.StringVar(&o.phases, "phases", "login,create,send,open,fanout,fanmax,initsync,messages", "phases to run: login create send open fanout fanmax initsync messages join idle daysetup day newdevice, or all (which omits the last three)")
	flag.StringVar(&o.runID, "run", "", "run id, part of all user names (default: from the clock)")
	flag.BoolVar(&o.insecure, "insecure", false, "accept any TLS certificate")
	flag.StringVar(&o.sharedSecret, "shared-secret", "", "register through Synapse's admin API with this secret instead of m.login.dummy")
	flag.StringVar(&o.regToken, "registration-token", "", "register with m.login.registration_token")
	flag.StringVar(&o.pids, "pids", "", "server process ids, comma separated: report their CPU and memory")
	flag.BoolVar(&o.pidTree, "pid-tree", true, "count the descendants of -pids too")
	flag.IntVar(&o.setupC, "setup-concurrency", 8, "concurrency while registering and joining")
	flag.IntVar(&o.users, "users", 64, "users for send, open, create and initsync")
	flag.IntVar(&o.rooms, "rooms", 8, "rooms for send and open")
	flag.IntVar(&o.members, "members", 8, "members per room for send and open")
	flag.IntVar(&o.bodyBytes, "body", 256, "bytes of text in a message body")
	flag.StringVar(&o.senders, "senders", "1,16", "closed-loop sender counts, one measurement each")
	flag.DurationVar(&o.seconds, "seconds", 10*time.Second, "length of each timed measurement")
	flag.StringVar(&o.openRates, "open-rates", "20", "open-loop rates in msgs/s, one measurement each")
	flag.IntVar(&o.openWorkers, "open-workers", 64, "maximum number of requests in flight in the open phase")
	flag.DurationVar(&o.drain, "drain", 20*time.Second, "how long to wait for late responses and deliveries")
	flag.DurationVar(&o.reqTimeout, "timeout", 60*time.Second, "time limit of one request")
	flag.IntVar(&o.fanRooms, "fan-rooms", 4, "rooms in fanout and fanmax")
	flag.IntVar(&o.fanMembers, "fan-members", 25, "members per room in fanout and fanmax")
	flag.Float64Var(&o.fanRate, "fan-rate", 10, "msgs/s offered in fanout (open loop)")
	flag.IntVar(&o.fanSenders, "fan-senders", 4, "closed-loop senders in fanmax")
	flag.IntVar(&o.logins, "logins", 200, "number of logins in login and newdevice")
	flag.IntVar(&o.loginC, "login-concurrency", 8, "concurrency of logins")
	flag.IntVar(&o.creates, "creates", 40, "rooms to create")
	flag.IntVar(&o.createC, "create-concurrency", 8, "concurrency of room creation")
	flag.IntVar(&o.syncRooms, "sync-rooms", 50, "rooms of the user in initsync")
	flag.IntVar(&o.syncEvents, "sync-events", 10, "messages per room in initsync")
	flag.IntVar(&o.syncReps, "sync-reps", 5, "number of initial syncs, each on a new device")
	flag.IntVar(&o.history, "history", 10000, "messages in the paginated room")
	flag.IntVar(&o.historySenders, "history-senders", 16, "senders that fill the paginated room")
	flag.IntVar(&o.pageSize, "page", 100, "events per page")
	flag.StringVar(&o.pageReaders, "page-readers", "1,8", "concurrent readers, one measurement each")
	flag.IntVar(&o.joinMembers, "join-members", 1000, "members of the room in the join phase")
	flag.IntVar(&o.joinSamples, "join-samples", 20, "number of timed joins in the join phase")
	flag.IntVar(&o.idleConns, "idle", 2000, "idle long-polling connections, one user each")
	flag.DurationVar(&o.idleSeconds, "idle-seconds", 15*time.Second, "how long to keep the idle connections open")
	flag.IntVar(&o.dayUsers, "day-users", 1000, "connected users in the day phase, which lasts for -seconds")
	flag.DurationVar(&o.dayInterval, "day-interval", 5*time.Minute, "average time between two messages of a user in the day phase")
	flag.DurationVar(&o.dayWave, "day-wave", time.Minute, "time in which all devices reconnect at the start of the day phase")
	flag.StringVar(&o.dayProfile, "day-profile", "basic", "rooms and clients of the day phase: basic or demanding")
	flag.StringVar(&o.daySetup, "day-setup", "", "file that the daysetup phase writes, and that the day and newdevice phases read instead of a setup")
	flag.IntVar(&o.daySurge, "day-surge", 1, "factor of the message rate for a tenth of the day phase, from its middle")
	flag.BoolVar(&o.dayFailover, "day-failover", false, "in the day phase, repeat a failed request on the next base URL until -timeout")
	flag.Int64Var(&o.seed, "seed", 1, "seed of the rooms and the schedule of the day phase")
	flag.Float64Var(&kit.Quiet, "quiet", 0, "wait before each timed part until other processes use fewer than this many cores (0: do not wait)")
	flag.DurationVar(&kit.QuietWait, "quiet-wait", 20*time.Second, "maximum duration of the -quiet wait")
	flag.Parse()
	if o.phases == "all" {
		o.phases = "login,create,send,open,fanout,fanmax,initsync,messages,join,idle"
	}
	if o.runID == "" {
		o.runID = strconv.FormatInt(time.Now().Unix()%100000000, 36)
	}
	return o
}

// runner is the state shared by the phases of one run.
type runner struct {
	*options
	targets  []*kit.Target
	procs    kit.ProcSet
	report   *kit.Report
	pool     []*user // grows on demand, never shrinks
	nextMsg  int64
	retries  atomic.Int64 // requests that withFailover repeated
	refusals sync.Map     // the time at which each target last refused a connection, by index
	pad      string
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "compare" {
		os.Exit(kit.CompareMain(os.Args[2:]))
	}
	o := flags()
	r := &runner{options: o, pad: strings.Repeat("warble ", o.bodyBytes/7+1)[:o.bodyBytes]}
	var bases []string
	for _, b := range strings.Split(o.base, ",") {
		t, err := kit.ParseTarget(strings.TrimSpace(b), o.insecure)
		if err != nil {
			fatal(err)
		}
		bases = append(bases, b)
		r.targets = append(r.targets, t)
	}
	r.procs = kit.ProcSet{Roots: kit.Ints(o.pids), Tree: o.pidTree}
	r.report = &kit.Report{
		Tool: "mxload 1", Label: o.label, Date: time.Now().Format(time.RFC3339), Bases: bases,
		Params: map[string]string{},
		Host:   map[string]string{"cpus": strconv.Itoa(runtime.NumCPU()), "go": runtime.Version()},
	}
	flag.VisitAll(func(f *flag.Flag) {
		if f.Name != "shared-secret" && f.Name != "registration-token" {
			r.report.Params[f.Name] = f.Value.String()
		}
	})
	fmt.Printf("mxload: %s at %s, run %s\n", o.label, o.base, o.runID)
	table := map[string]func(){
		"login": r.phaseLogin, "create": r.phaseCreate, "send": r.phaseSend, "open": r.phaseOpen,
		"fanout": r.phaseFanout, "fanmax": r.phaseFanmax, "initsync": r.phaseInitSync,
		"messages": r.phaseMessages, "join": r.phaseJoin, "idle": r.phaseIdle, "day": r.phaseDay,
		"daysetup": r.phaseDaySetup, "newdevice": r.phaseNewDevice,
	}
	names := strings.Split(o.phases, ",")
	for _, n := range names {
		if table[n] == nil {
			fatal(fmt.Errorf("no phase %q", n))
		}
	}
	for _, n := range names {
		table[n]()
		if o.jsonOut != "" {
			if err := r.report.Write(o.jsonOut); err != nil {
				fatal(err)
			}
		}
	}
	var bad int64
	for _, p := range r.report.Phases {
		bad += p.Bad()
	}
	fmt.Printf("\ncheck failures and errors in all phases: %d\n", bad)
	if bad > 0 {
		os.Exit(2)
	}
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, "mxload:", err)
	os.Exit(1)
}

// measure runs f as one phase and adds it to the report; f brackets the part that
// counts with timed.
func (r *runner) measure(name string, f func(p *kit.Phase)) {
	p := kit.NewPhase(name)
	f(p)
	p.Table(os.Stdout)
	r.report.Phases = append(r.report.Phases, p)
}

// timed brackets the part of a phase that counts; what comes before and after
// (setting up, verifying) is neither in Seconds nor in the CPU figures.
func (r *runner) timed(p *kit.Phase, f func()) { p.Timed(r.procs, f) }

func (r *runner) newUser(index int) *user {
	// All users have the same password. The server's list of common passwords has false positives,
	// so one of many random passwords would occasionally be refused.
	const password = "load generator passphrase"
	t, name := r.targets[index%len(r.targets)], fmt.Sprintf("mx%s-%d", r.runID, index)
	return &user{index: index, name: name, password: password, t: t, c: kit.NewConn(t)}
}

// need makes sure that at least n users are registered, and reports the rate if
// it registered enough of them for a rate to mean something.
func (r *runner) need(n int) {
	from := len(r.pool)
	if n <= from {
		return
	}
	p := kit.NewPhase(fmt.Sprintf("register (%d users, %d at a time)", n-from, r.setupC))
	for i := from; i < n; i++ {
		r.pool = append(r.pool, r.newUser(i))
	}
	// A connection for each user would leave thousands of ports in TIME_WAIT, which slows later connects.
	connections := newConnections(r.targets, r.setupC)
	defer closeConnections(connections)
	r.timed(p, func() {
		kit.Parallel(n-from, r.setupC, func(i int) {
			u := r.pool[from+i]
			idle := connections[u.index%len(r.targets)]
			c := <-idle
			defer func() { idle <- c }()
			var err error
			if r.sharedSecret != "" {
				err = u.registerShared(c, r.reqTimeout, r.sharedSecret)
			} else {
				err = u.register(c, r.reqTimeout, r.regToken)
			}
			p.Fail(err)
			if err != nil {
				p.Note("%s: %v", u.name, err)
			}
		})
	})
	if n-from >= 20 || p.Bad() > 0 {
		p.Metric("registrations/s", "1/s", float64(n-from)/p.Seconds, kit.Higher)
		p.PerServerCPU("registrations", n-from)
		p.Table(os.Stdout)
		r.report.Phases = append(r.report.Phases, p)
	}
	if p.Bad() > 0 {
		fatal(fmt.Errorf("cannot register users: %s %v", kit.Counters(p.Errors), p.Notes))
	}
}

// room is one room and its members; members[0] created it.
type room struct {
	id      string
	path    string // sendPath(id)
	members []*user
}

// makeRooms creates n rooms of m members each out of the pool. Failure is fatal:
// without the rooms there is nothing to measure.
func (r *runner) makeRooms(what string, n, m int) []*room {
	if m > len(r.pool) {
		r.need(m)
	}
	rooms := make([]*room, n)
	var failed atomic.Value
	kit.Parallel(n, r.setupC, func(i int) {
		rm := &room{}
		for k := 0; k < m; k++ {
			rm.members = append(rm.members, r.pool[(i*m+k)%len(r.pool)])
		}
		u := rm.members[0].clone()
		defer u.c.Close()
		id, err := u.createRoom(fmt.Sprintf("%s %s %d", what, r.runID, i), r.reqTimeout)
		if err != nil {
			failed.Store(err)
			return
		}
		rm.id, rm.path = id, sendPath(id)
		rooms[i] = rm
	})
	if err, ok := failed.Load().(error); ok {
		fatal(fmt.Errorf("create room: %w", err))
	}
	kit.Parallel(n*(m-1), r.setupC, func(j int) {
		rm := rooms[j%n] // spread neighbouring joins over rooms
		u := rm.members[1+j/n].clone()
		defer u.c.Close()
		if err := u.join(rm.id, r.reqTimeout); err != nil {
			failed.Store(err)
		}
	})
	if err, ok := failed.Load().(error); ok {
		fatal(fmt.Errorf("join room: %w", err))
	}
	return rooms
}

// clone is the same device with a connection of its own, so that one account
// can be driven by several goroutines.
func (u *user) clone() *user {
	v := *u
	v.c = kit.NewConn(u.t)
	return &v
}
