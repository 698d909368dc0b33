// Command xmppload generates group chat load on an XMPP server. Its phases match mxload's
// send and fanmax phases, so `mxload compare` can compare their reports. A message counts as
// acknowledged when the room echoes it to the sender. The messages of every receiver are checked.
//
//	xmppload -addr 127.0.0.1:8222 -label ejabberd -pids 123 -json out.json
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"warbler/bench/kit"
)

type runner struct {
	domain, run, body string
	seconds, limit    time.Duration
	procs             kit.ProcSet
	report            *kit.Report
	clients           []*client
	next              int64
	archive           bool
}

const warmup = 1500 * time.Millisecond // as mxload's

func main() {
	r := &runner{run: strconv.FormatInt(time.Now().Unix()%100000000, 36)}
	addr := flag.String("addr", "127.0.0.1:5222", "the server's address")
	flag.StringVar(&r.domain, "domain", "bench.localhost", "the server's XMPP domain; rooms are at conference.DOMAIN")
	label := flag.String("label", "ejabberd", "name of the system under test, for the report")
	out := flag.String("json", "", "write the report to this file")
	phases := flag.String("phases", "send,fanmax", "phases to run")
	pids := flag.String("pids", "", "server process ids, comma separated: report their CPU")
	senders := flag.String("senders", "1,16,64", "closed-loop sender counts of send, one measurement each")
	rooms := flag.Int("rooms", 8, "rooms for send")
	members := flag.Int("members", 8, "members per room for send")
	present := flag.String("present", "all", "members that are online in the send phase: all or senders (mxload has no receivers in this phase)")
	fanRooms := flag.Int("fan-rooms", 4, "rooms in fanmax")
	fanMembers := flag.Int("fan-members", 25, "members per room in fanmax")
	fanSenders := flag.Int("fan-senders", 4, "senders in fanmax")
	bytes := flag.Int("body", 256, "bytes of text in a message")
	flag.DurationVar(&r.seconds, "seconds", 8*time.Second, "length of each timed measurement")
	flag.DurationVar(&r.limit, "timeout", 20*time.Second, "time limit of one request")
	flag.BoolVar(&r.archive, "archive", true, "check that the room's archive (XEP-0313) has every message")
	flag.Float64Var(&kit.Quiet, "quiet", 0, "wait before each timed part until other processes use fewer than this many cores (0: do not wait)")
	flag.DurationVar(&kit.QuietWait, "quiet-wait", 20*time.Second, "maximum duration of the -quiet wait")
	flag.Parse()
	r.body = strings.Repeat("warble ", *bytes/7+1)[:*bytes]
	r.procs = kit.ProcSet{Roots: kit.Ints(*pids), Tree: true}
	r.report = &kit.Report{Tool: "xmppload 1", Label: *label, Date: time.Now().Format(time.RFC3339), Bases: []string{*addr},
		Params: map[string]string{}, Host: map[string]string{"cpus": strconv.Itoa(runtime.NumCPU()), "go": runtime.Version()}}
	flag.VisitAll(func(f *flag.Flag) { r.report.Params[f.Name] = f.Value.String() })

	r.clients = make([]*client, max(*rooms**members, *fanRooms**fanMembers))
	kit.Parallel(len(r.clients), 8, func(i int) {
		c, err := open(*addr, r.domain, fmt.Sprintf("mx%s-%d", r.run, i), r.limit)
		if err != nil {
			fatal(err)
		}
		r.clients[i] = c
	})
	for _, ph := range strings.Split(*phases, ",") {
		switch ph {
		case "send":
			for _, n := range kit.Ints(*senders) {
				r.measure(fmt.Sprintf("send closed loop, %d senders, %d rooms of %d, %d B", n, *rooms, *members, *bytes), *rooms, *members, n, *present == "all", false)
			}
		case "fanmax":
			r.measure(fmt.Sprintf("fanout at full speed, %d senders, %d rooms of %d, all syncing", *fanSenders, *fanRooms, *fanMembers), *fanRooms, *fanMembers, *fanSenders, true, true)
		default:
			fatal(fmt.Errorf("no phase %q", ph))
		}
	}
	var bad int64
	for _, p := range r.report.Phases {
		bad += p.Bad()
	}
	if *out != "" {
		if err := r.report.Write(*out); err != nil {
			fatal(err)
		}
	}
	fmt.Printf("\ncheck failures and errors in all phases: %d\n", bad)
	if bad > 0 {
		os.Exit(2)
	}
}

func max(a, b int) int {
	if a > b {
		return a
	}
	return b
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, "xmppload:", err)
	os.Exit(1)
}

// room is a chat room, the clients that are in it, and the messages sent to it.
type room struct {
	id   string
	in   []*client
	want []int64
}

// measure makes fresh rooms and has the senders talk in them; members and senders
// are distributed as in mxload. fan adds what the other members received.
func (r *runner) measure(name string, nRooms, members, senders int, all, fan bool) {
	rooms, seats := make([]*room, nRooms), make([]*client, senders)
	for i := range rooms {
		rooms[i] = &room{id: fmt.Sprintf("r%s-%d-%d@conference.%s", r.run, len(r.report.Phases), i, r.domain)}
		if all {
			rooms[i].in = r.clients[i*members : (i+1)*members]
		}
	}
	for i := range seats {
		seats[i] = r.clients[i%nRooms*members+i/nRooms%members]
		if !all {
			rooms[i%nRooms].in = append(rooms[i%nRooms].in, seats[i])
		}
	}
	kit.Parallel(nRooms, 8, func(i int) {
		for _, c := range rooms[i].in {
			c.mu.Lock()
			c.got = nil
			c.mu.Unlock()
			if err := c.join(rooms[i].id, r.limit); err != nil {
				fatal(err)
			}
		}
	})
	p := kit.NewPhase(name)
	r.talk(p, rooms, seats, warmup)
	r.drain(rooms)
	var talks []*talk
	p.Timed(r.procs, func() {
		talks = r.talk(p, rooms, seats, r.seconds)
		if fan {
			r.drain(rooms)
		}
	})
	r.drain(rooms)
	time.Sleep(300 * time.Millisecond) // late duplicates would show now

	type start struct {
		at time.Duration
		by *client
	}
	sent := map[int64]start{}
	for i, t := range talks {
		for _, m := range t.sent {
			sent[m.n] = start{m.at, seats[i]}
		}
	}
	var echoes, deliveries kit.Samples
	var last time.Duration
	for _, rm := range rooms {
		var orders [][]int64
		for _, c := range rm.in {
			c.mu.Lock()
			var order []int64
			for _, a := range c.got {
				order = append(order, a.n)
				if m, timed := sent[a.n]; timed && m.by == c {
					echoes = append(echoes, a.at-m.at)
				} else if timed {
					deliveries = append(deliveries, a.at-m.at)
					if a.at > last {
						last = a.at
					}
				}
			}
			c.mu.Unlock()
			orders = append(orders, order)
		}
		check(p, rm.want, orders)
		if r.archive && len(rm.in) > 0 {
			r.checkArchive(p, rm)
		}
	}
	if fan {
		p.Metric("deliveries/s", "1/s", float64(len(deliveries))/(last-talks[0].sent[0].at).Seconds(), kit.Higher)
		p.AddLatency("delivery ", deliveries)
		p.AddLatency("send ", echoes)
		p.PerServerCPU("deliveries", len(deliveries))
	} else {
		p.Metric("acked msgs/s", "1/s", float64(len(echoes))/p.Seconds, kit.Higher)
		p.AddLatency("send ", echoes)
		p.PerServerCPU("msgs", len(echoes))
	}
	p.Table(os.Stdout)
	r.report.Phases = append(r.report.Phases, p)
}

// talk runs the closed loop of every seat for d.
func (r *runner) talk(p *kit.Phase, rooms []*room, seats []*client, d time.Duration) []*talk {
	talks := make([]*talk, len(seats))
	for i, c := range seats {
		t := &talk{room: rooms[i%len(rooms)].id, body: r.body, next: &r.next, end: now() + d, done: make(chan struct{})}
		talks[i] = t
		c.mu.Lock()
		c.talk = t
		c.say(t)
		c.mu.Unlock()
	}
	limit := time.After(d + r.limit)
	for i, t := range talks {
		select {
		case <-t.done:
		case <-limit:
			fatal(fmt.Errorf("%s: a message did not come back", seats[i].name))
		}
		rm := rooms[i%len(rooms)]
		for _, m := range t.sent {
			rm.want = append(rm.want, m.n)
		}
	}
	return talks
}

// drain waits until every client has received all messages, or the time limit expires.
func (r *runner) drain(rooms []*room) {
	end := now() + r.limit
	for _, rm := range rooms {
		for _, c := range rm.in {
			for now() < end && c.count() < len(rm.want) {
				time.Sleep(5 * time.Millisecond)
			}
		}
	}
}

// check compares what each receiver got, in its order, with what was sent to the room.
func check(p *kit.Phase, want []int64, orders [][]int64) {
	var lost, twice, disagree int64
	for _, order := range orders {
		seen := make(map[int64]bool, len(order))
		for i, n := range order {
			if seen[n] {
				twice++
			}
			seen[n] = true
			if i >= len(orders[0]) || orders[0][i] != n {
				disagree = 1
			}
		}
		for _, n := range want {
			if !seen[n] {
				lost++
			}
		}
	}
	p.Check("lost", lost)
	p.Check("duplicated", twice)
	p.Check("receivers_disagree_on_order", disagree)
}

// checkArchive asks the room how many messages it keeps.
func (r *runner) checkArchive(p *kit.Phase, rm *room) {
	st, err := rm.in[0].ask("<iq type='set' id='a' to='"+rm.id+"'><query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>0</max></set></query></iq>", r.limit)
	p.Fail(err)
	_, rest, _ := strings.Cut(st, "<count>")
	digits, _, _ := strings.Cut(rest, "<")
	kept, _ := strconv.Atoi(digits)
	if kept != len(rm.want) {
		p.Note("%s keeps %d of %d messages", rm.id, kept, len(rm.want))
		p.Check("rooms_with_wrong_archive", 1)
	}
	p.Check("rooms_with_wrong_archive", 0)
}
