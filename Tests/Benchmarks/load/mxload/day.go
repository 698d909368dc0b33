package main

// The working-day scenario. Every action starts at its planned time, whether or not the server has
// answered earlier ones, and latencies count from that time.

import (
	"fmt"
	"math"
	"net/url"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"warbler/bench/kit"
)

// day is one run of the scenario.
type day struct {
	*runner
	profile     *dayProfile
	plan        *dayPlan
	changes     *dayChanges
	phase       *kit.Phase
	connections []chan *kit.Conn // the idle shared connections of each node
	rooms       []*room
	devices     []*device
	devicesOf   [][]*device      // by user index
	backups     []string         // the version of each user's key backup
	joins       map[string]*join // by room ID
	indexes     map[string]int   // of the rooms and the users, by ID
	messages    []*msg           // those of the night, then those of the day
	numbered    map[int64]*msg
	gatewayURL  string
	start       time.Time

	sessions      sessions
	announcements announcements

	actions, online  sync.WaitGroup
	reactions        atomic.Int64 // the running requests that responses have caused
	hasBegun, isOver atomic.Bool
}

func (r *runner) newDay() *day {
	if r.dayUsers < 5 || r.dayInterval <= 0 || r.dayWave <= 0 || r.dayWave >= r.seconds {
		fatal(fmt.Errorf("the day phase needs at least 5 -day-users, a positive -day-interval, and a positive -day-wave that is shorter than -seconds"))
	}
	profile := dayProfiles[r.dayProfile]
	if profile == nil || r.daySurge < 1 {
		fatal(fmt.Errorf("-day-profile must be basic or demanding, and -day-surge must be at least 1"))
	}
	d := &day{
		runner:      r,
		profile:     profile,
		plan:        planDay(profile, r.seed, r.dayUsers, r.daySurge, r.dayInterval, r.dayWave, r.seconds),
		changes:     &dayChanges{},
		connections: newConnections(r.targets, sharedConnections),
		joins:       map[string]*join{},
		numbered:    map[int64]*msg{},
		start:       time.Now(),
		sessions:    sessions{sharedAt: map[seat]time.Duration{}, olm: map[[2]*device]bool{}, keysDue: map[*msg][]*device{}},
	}
	if profile.isEncrypted {
		d.changes = planChanges(d.plan, r.seed, r.dayUsers, r.seconds)
	}
	return d
}

func (r *runner) phaseDay() {
	d := r.newDay()
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	d.setUp()
	r.measure(fmt.Sprintf("day: %d users, %d devices, %d rooms", r.dayUsers, len(d.devices), len(d.rooms)), func(p *kit.Phase) {
		d.phase = p
		if d.profile.hasPhones {
			defer d.startPushGateway().Close()
		}
		d.run()
		d.verifyDeliveries()
		d.verifySignals()
		if d.profile.isEncrypted {
			d.verifyAnnouncements()
		}
		r.verifyHistory(p, d.messages)
	})
}

// today returns the messages of the day, in the order of the plan.
func (d *day) today() []*msg { return d.messages[len(d.plan.night):] }

// now returns the offset from the start of the day.
func (d *day) now() time.Duration { return time.Since(d.start) }

// shortPause is ten seconds at the usual interval of five minutes.
func (d *day) shortPause() time.Duration { return d.dayInterval / 30 }

// begin starts the day after a delay. It returns a function that restores the settings of the runtime.
func (d *day) begin(delay time.Duration) func() {
	// The generator shares the cores with the server. Idle Go threads spin after each wake-up, so
	// it uses few of them.
	threads := runtime.GOMAXPROCS((runtime.NumCPU() + 1) / 2)
	// A collection scans the stack of every stream, which would delay deliveries.
	runtime.GC()
	limit, percent := debug.SetMemoryLimit(1<<30+int64(len(d.devices))*300<<10), debug.SetGCPercent(-1)
	d.start = time.Now().Add(delay)
	for _, planned := range d.plan.day {
		sender := d.devices[planned.sender].user
		d.messages = append(d.messages, d.newMsg(d.rooms[planned.room], sender, d.start.Add(planned.at)))
	}
	for _, m := range d.messages {
		d.numbered[m.n] = m
	}
	d.sessions.sharedAt = map[seat]time.Duration{}
	d.hasBegun.Store(true)
	return func() {
		runtime.GOMAXPROCS(threads)
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(percent)
	}
}

func (d *day) run() {
	defer d.begin(time.Second)()
	for i, m := range d.today() {
		d.schedule(d.plan.day[i], m)
	}
	for i, planned := range d.plan.devices {
		d.connect(d.devices[i], planned.connect)
	}
	for i, planned := range d.changes.logins {
		v := d.newDevices()[i]
		d.at(planned.connect, "login", func() error { return d.logIn(v, func() { time.Sleep(d.shortPause()) }) })
	}
	for _, planned := range d.changes.joins {
		v, rm := d.devices[planned.user], d.rooms[planned.room]
		d.at(planned.at, "join", func() error { return d.joinRoom(v, rm) })
	}
	d.watchServer()
	d.actions.Wait()
	// A longer wait must not hide that a message is late.
	if d.awaitDeliveries() {
		d.awaitSignals()
	}
	d.disconnect()
}

// watchServer measures the server's CPU time and memory until the end of the day.
func (d *day) watchServer() {
	p, whole := d.phase, kit.OpenWindow(d.procs)
	// The processes of a cluster are also measured separately.
	nodes := []kit.ProcSet{d.procs}
	if len(d.procs.Roots) == len(d.targets) {
		nodes = nil
		for _, pid := range d.procs.Roots {
			nodes = append(nodes, kit.ProcSet{Roots: []int{pid}, Tree: d.procs.Tree})
		}
	}
	var windows []*kit.Window
	for _, node := range nodes {
		windows = append(windows, kit.OpenWindow(node))
	}
	time.Sleep(-d.now())
	// Scripts wait for this line and for "day: ended".
	fmt.Println("day: started")
	var peak float64
	peaks := make([]float64, len(nodes))
	watch := func(name string, end time.Duration) kit.Machine {
		window := kit.OpenWindow(d.procs)
		for d.now() < end {
			time.Sleep((end - d.now()) % (5 * time.Second))
			sum := 0.0
			for i, node := range nodes {
				_, pss := node.Memory()
				mebibytes := float64(pss) / (1 << 20)
				peaks[i], sum = math.Max(peaks[i], mebibytes), sum+mebibytes
			}
			peak = math.Max(peak, sum)
		}
		machine := window.Close()
		p.Metric("server CPU "+name, "cores", machine.ServerCPU, kit.Lower)
		p.Metric("server CPU per user "+name, "µs/s", 1e6*machine.ServerCPU/float64(d.dayUsers), kit.Lower)
		return machine
	}
	watch("in the wave", d.dayWave)
	fmt.Println("day: wave ended")
	p.Machine, p.Seconds = watch("after the wave", d.seconds), d.seconds.Seconds()
	total := whole.Close()
	p.Metric("server CPU in the day", "s", total.ServerSeconds, kit.Lower)
	p.Metric("server CPU per user", "µs/s", 1e6*total.ServerSeconds/p.Seconds/float64(d.dayUsers), kit.Lower)
	p.Metric("generator CPU in the day", "cores", total.ClientCPU, kit.Info)
	p.Metric("other CPU in the day", "cores", total.OtherCPU+total.StealCPU, kit.Info)
	p.Metric("server peak PSS", "MiB", peak, kit.Lower)
	for i, window := range windows {
		p.Metric(fmt.Sprintf("node %d CPU in the day", i+1), "s", window.Close().ServerSeconds, kit.Lower)
		p.Metric(fmt.Sprintf("node %d peak PSS", i+1), "MiB", peaks[i], kit.Lower)
	}
	fmt.Println("day: ended")
}

// await polls a condition until it holds or the time limit has passed, and returns whether it holds.
func await(limit time.Duration, holds func() bool) bool {
	for began := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) >= limit {
			return false
		}
	}
	return true
}

// awaitDeliveries waits for all messages, to-device messages and key changes, and returns whether they have arrived.
func (d *day) awaitDeliveries() bool {
	rest := d.messages
	return await(d.drain, func() bool {
		for ; len(rest) > 0; rest = rest[1:] {
			if messages, keys := d.undelivered(rest[0]); messages+keys > 0 {
				return false
			}
		}
		return d.missingAnnouncements() == 0
	})
}

// react runs a request in the background, unless the day is over.
func (d *day) react(name string, action func() error) {
	d.reactions.Add(1)
	go func() {
		defer d.reactions.Add(-1)
		if !d.isOver.Load() {
			d.fail(name, action())
		}
	}()
}

// at runs an action at an offset from the start, unless the offset lies outside the day.
func (d *day) at(offset time.Duration, name string, action func() error) {
	if offset < 0 || offset >= d.seconds {
		return
	}
	d.actions.Add(1)
	time.AfterFunc(time.Until(d.start.Add(offset)), func() {
		defer d.actions.Done()
		d.fail(name, action())
	})
}

func (d *day) fail(action string, err error) {
	if err != nil {
		d.phase.Fail(err)
		d.phase.Note("%s: %v", action, err)
	}
}

// schedule sets the timers of a message and of the requests that accompany it.
func (d *day) schedule(planned plannedMessage, m *msg) {
	rm, sender := m.room, d.devices[planned.sender]
	typing := func(body string) func() error {
		return func() error {
			return d.request(sender.user, "PUT", roomPath(rm)+"/typing/"+url.PathEscape(sender.id), []byte(body), nil)
		}
	}
	if sender.isPhone {
		d.at(planned.typing, "typing", typing(`{"typing":true,"timeout":4000}`))
	} else {
		d.at(planned.typing, "typing", typing(`{"typing":true,"timeout":30000}`))
	}
	d.at(planned.at, "typing", typing(`{"typing":false}`))
	prepared, sent := make(chan struct{}), make(chan struct{})
	if d.profile.isEncrypted {
		d.at(latest(0, planned.typing), "room key", func() error {
			defer close(prepared)
			sender.open(rm)
			return d.prepareToEncrypt(sender, m, planned.sharesKey)
		})
	} else if close(prepared); planned.sharesKey {
		d.at(planned.at, "to-device", func() error { return d.shareKey(m, d.keyRecipients(m, true)) })
	}
	d.at(planned.at, "send", func() error {
		defer close(sent)
		<-prepared
		return d.send(m)
	})
	for _, read := range planned.receipts {
		reader := d.devices[read.user]
		d.at(read.at, "receipt", func() error {
			if <-sent; m.id == "" {
				return nil // The failed send is already counted.
			}
			return d.markRead(reader, m)
		})
	}
	first := planned.receipts[0]
	d.at(first.at, "history", func() error {
		return d.request(d.devices[first.user].user, "GET", roomPath(rm)+"/messages?dir=b&limit=30", nil, nil)
	})
}

func (d *day) markRead(v *device, m *msg) error {
	if !v.isPhone {
		return d.request(v.user, "POST", roomPath(m.room)+"/read_markers", object{"m.read": m.id, "m.fully_read": m.id}, nil)
	}
	v.open(m.room)
	receipt := func(kind string) call {
		return call{method: "POST", path: roomPath(m.room) + "/receipt/" + kind + "/" + url.PathEscape(m.id)}
	}
	return d.requests(v.user, receipt("m.read"), receipt("m.fully_read"))
}

func (d *day) send(m *msg) error {
	body := d.body(m)
	if d.profile.isEncrypted {
		body = d.marked(m, megolmContent(m))
	}
	var reply event
	err := d.request(m.sender, "PUT", m.room.path+d.txn(m), body, &reply)
	if err == nil && reply.ID == "" {
		err = fmt.Errorf("bad_send_reply")
	}
	if err == nil {
		m.acked, m.id = time.Now(), reply.ID
	}
	return err
}

// devicesIn returns the devices of a room, including those that appear during the day.
func (d *day) devicesIn(rm *room) (devices []*device) {
	for _, u := range rm.members {
		devices = append(devices, d.devicesOf[u.index]...)
	}
	if j := d.joins[rm.id]; j != nil {
		devices = append(devices, d.devicesOf[j.user.index]...)
	}
	return devices
}

// recipients returns the devices that must receive a message. There are none if the send has failed.
func (d *day) recipients(m *msg) (devices []*device) {
	offset := m.start.Sub(d.start)
	for _, v := range d.devicesIn(m.room) {
		if m.id != "" && latest(v.listening.get(), d.joinedAt(v, m.room)) <= offset {
			devices = append(devices, v)
		}
	}
	return devices
}

// undelivered counts the devices that lack a message, and those that lack its to-device message.
func (d *day) undelivered(m *msg) (messages, keys int64) {
	count := func(devices []*device, has func(v *device) bool) (missing int64) {
		for _, v := range devices {
			v.mu.Lock()
			if !has(v) {
				missing++
			}
			v.mu.Unlock()
		}
		return missing
	}
	return count(d.recipients(m), func(v *device) bool { return !v.received[m.n].IsZero() }),
		count(d.sessions.keysDue[m], func(v *device) bool { return v.keys[m.n] })
}

// verifyDeliveries checks that every device received every acknowledged message of its rooms and
// every to-device message, and reports the latencies. The hall has its own latency.
func (d *day) verifyDeliveries() {
	p := d.phase
	var inWave, afterWave, inHall, reconnects kit.Samples
	intervals := make([]kit.Samples, (d.seconds+kit.Interval-1)/kit.Interval)
	var undelivered, keysUndelivered, inLargeRooms, keysSent int64
	for _, m := range d.messages {
		messages, keys := d.undelivered(m)
		undelivered, keysUndelivered = undelivered+messages, keysUndelivered+keys
	}
	for _, m := range d.today() {
		if keysSent += int64(len(d.sessions.keysDue[m])); len(m.room.members) >= largeRoomMin {
			inLargeRooms++
		}
		offset := m.start.Sub(d.start)
		for _, v := range d.recipients(m) {
			// Latency counts only for other users' devices that were due to be online.
			at, isReceived := v.received[m.n]
			if !isReceived || v.index == m.sender.index || offset < v.online.get() {
				continue
			}
			latency := at.Sub(m.start)
			if d.profile.hasHall && m.room == d.rooms[len(d.rooms)-1] {
				inHall = append(inHall, latency)
				continue
			}
			intervals[offset/kit.Interval] = append(intervals[offset/kit.Interval], latency)
			if offset < d.dayWave {
				inWave = append(inWave, latency)
			} else {
				afterWave = append(afterWave, latency)
			}
		}
	}
	for _, latencies := range intervals {
		p.Series["delivery p99"] = append(p.Series["delivery p99"], kit.Ms(latencies.Sorted().At(.99)))
	}
	syncs := 0
	for _, v := range d.devices {
		for _, s := range v.streams {
			if syncs += s.syncs; s.catchUpTime > 0 && !v.isNew {
				reconnects = append(reconnects, s.catchUpTime)
			}
		}
	}
	p.Check("undelivered", undelivered)
	p.Check("to_device_undelivered", keysUndelivered)
	p.Check("delivered_twice", 0)
	p.Metric("messages", "", float64(len(d.plan.day)), kit.Info)
	p.Metric("large-room messages", "", float64(inLargeRooms), kit.Info)
	p.Metric("timed deliveries", "", float64(len(inWave)+len(afterWave)+len(inHall)), kit.Info)
	p.Metric("to-device messages", "", float64(keysSent), kit.Info)
	p.Metric("logins", "", float64(len(d.changes.logins)), kit.Info)
	p.Metric("joins", "", float64(len(d.changes.joins)), kit.Info)
	p.Metric("sync responses", "", float64(syncs), kit.Info)
	p.Metric("requests repeated on another node", "", float64(d.retries.Load()), kit.Info)
	p.AddLatency("wave delivery ", inWave)
	p.AddLatency("delivery ", afterWave)
	p.AddLatency("hall delivery ", inHall)
	p.AddLatency("reconnect ", reconnects)
	acks, _ := ackLatencies(d.today())
	p.AddLatency("send ", acks)
}
