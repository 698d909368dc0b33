package main

// The working-day scenario. Every action starts at its planned time, whether or not the server has
// answered earlier ones, and latencies count from that time.

import (
	"fmt"
	"net/url"
	"runtime"
	"runtime/debug"
	"strings"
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
	phase       *kit.Phase
	connections []chan *kit.Conn // the idle shared connections of each node
	rooms       []*room
	devices     []*device
	devicesOf   [][]*device // by user index
	streams     []*stream
	indexes     map[string]int // of the rooms and the users, by ID
	messages    []*msg         // those of the night, then those of the day
	start       time.Time

	actions     sync.WaitGroup
	outstanding atomic.Int64 // the messages and to-device messages that devices have yet to receive
	isOver      atomic.Bool
}

// keyCiphertext has the size of an Olm message that contains a room key.
var keyCiphertext = strings.Repeat("AwogQ2lwaGVydGV4", 64)

// megolmContent has the size of an encrypted message of 256 bytes.
var megolmContent = fmt.Sprintf(
	`"algorithm":"m.megolm.v1.aes-sha2","ciphertext":"%.620[1]s","device_id":"%.10[1]s","sender_key":"%.43[1]s","session_id":"%.43[1]s"`,
	keyCiphertext)

func (r *runner) phaseDay() {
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
		connections: newConnections(r.targets, sharedConnections),
	}
	// The generator shares the cores with the server. Idle Go threads spin after each wake-up, so
	// it uses few of them. It also trades memory for CPU time.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS((runtime.NumCPU() + 1) / 2))
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	d.setUp()
	r.measure(fmt.Sprintf("day: %d users, %d devices, %d rooms", r.dayUsers, len(d.devices), len(d.rooms)), func(p *kit.Phase) {
		d.phase = p
		if profile.hasPhones {
			defer d.startPushGateway().Close()
		}
		d.run()
		d.verifyDeliveries()
		d.verifySignals()
		r.verifyHistory(p, d.messages)
	})
}

// today returns the messages of the day, in the order of the plan.
func (d *day) today() []*msg { return d.messages[len(d.plan.night):] }

func (d *day) run() {
	p := d.phase
	// A collection scans the stack of every stream, which would delay deliveries.
	runtime.GC()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1<<30 + int64(len(d.streams))*200<<10))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	d.start = time.Now().Add(time.Second)
	var online sync.WaitGroup
	for i, v := range d.devices {
		v.connect = d.start.Add(d.plan.devices[i].connect)
	}
	for _, m := range d.messages {
		d.outstanding.Add(int64(len(d.devicesIn(m.room))))
	}
	for _, planned := range d.plan.day {
		d.schedule(planned)
	}
	for _, s := range d.streams {
		for _, t := range d.targets {
			s.polls = append(s.polls, kit.NewConn(t))
		}
		online.Add(1)
		go func(s *stream) {
			defer online.Done()
			d.stayOnline(s)
		}(s)
	}
	whole := kit.OpenWindow(d.procs)
	time.Sleep(time.Until(d.start))
	// Scripts wait for this line and for "day: ended".
	fmt.Println("day: started")
	var peak int64
	watchUntil := func(offset time.Duration) {
		for end := d.start.Add(offset); time.Now().Before(end); {
			time.Sleep(time.Until(end) % (5 * time.Second))
			if _, pss := d.procs.Memory(); pss > peak {
				peak = pss
			}
		}
	}
	wave := kit.OpenWindow(d.procs)
	watchUntil(d.dayWave)
	p.Metric("server CPU in the wave", "cores", wave.Close().ServerCPU, kit.Lower)
	fmt.Println("day: wave ended")
	steady := kit.OpenWindow(d.procs)
	watchUntil(d.seconds)
	p.Machine, p.Seconds = steady.Close(), d.seconds.Seconds()
	p.Metric("server CPU after the wave", "cores", p.Machine.ServerCPU, kit.Lower)
	total := whole.Close()
	p.Metric("server CPU in the day", "s", total.ServerSeconds, kit.Lower)
	p.Metric("server CPU per user", "µs/s", 1e6*total.ServerSeconds/p.Seconds/float64(d.dayUsers), kit.Lower)
	p.Metric("generator CPU in the day", "cores", total.ClientCPU, kit.Info)
	p.Metric("other CPU in the day", "cores", total.OtherCPU+total.StealCPU, kit.Info)
	p.Metric("server peak PSS", "MiB", float64(peak)/(1<<20), kit.Lower)
	fmt.Println("day: ended")

	d.actions.Wait()
	for end := time.Now().Add(d.drain); d.outstanding.Load() > 0 && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
	// A longer wait must not hide that a message is late.
	if d.outstanding.Load() == 0 {
		d.awaitSignals()
	}
	d.isOver.Store(true)
	for _, s := range d.streams {
		for _, c := range s.polls {
			c.Interrupt()
		}
	}
	online.Wait()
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
func (d *day) schedule(planned plannedMessage) {
	rm, sender := d.rooms[planned.room], d.pool[planned.sender]
	m := d.newMsg(rm, sender, d.start.Add(planned.at))
	d.messages = append(d.messages, m)
	recipients := int64(len(d.devicesIn(rm)))
	d.outstanding.Add(recipients)

	typing := func(body string) func() error {
		return func() error {
			return d.request(sender, "PUT", roomPath(rm)+"/typing/"+url.PathEscape(sender.id), []byte(body), nil)
		}
	}
	d.at(planned.typing, "typing", typing(`{"typing":true,"timeout":30000}`))
	d.at(planned.at, "typing", typing(`{"typing":false}`))
	if planned.sharesKey {
		d.outstanding.Add(recipients)
		d.at(planned.at, "to-device", func() error { return d.shareKey(m) })
	}
	sent := make(chan struct{})
	d.at(planned.at, "send", func() error {
		defer close(sent)
		return d.send(m)
	})
	for _, read := range planned.receipts {
		reader := d.pool[read.user]
		d.at(read.at, "receipt", func() error {
			if <-sent; m.id == "" {
				return nil // The failed send is already counted.
			}
			return d.request(reader, "POST", roomPath(rm)+"/read_markers", map[string]string{"m.read": m.id, "m.fully_read": m.id}, nil)
		})
	}
	first := planned.receipts[0]
	d.at(first.at, "history", func() error {
		return d.request(d.pool[first.user], "GET", roomPath(rm)+"/messages?dir=b&limit=30", nil, nil)
	})
}

func (d *day) send(m *msg) error {
	body := d.body(m)
	if d.profile.isEncrypted {
		body = d.marked(m, megolmContent)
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

// shareKey sends a to-device message to every device in the room. Like Element, it addresses at
// most 20 devices in one request.
func (d *day) shareKey(m *msg) error {
	content := map[string]interface{}{"ciphertext": keyCiphertext, "org.mxload": mark{d.runID, m.n}}
	devices := d.devicesIn(m.room)
	batch := map[string]map[string]interface{}{}
	for i, v := range devices {
		if batch[v.id] == nil {
			batch[v.id] = map[string]interface{}{}
		}
		batch[v.id][v.device] = content
		if i%20 == 19 || i == len(devices)-1 {
			path := fmt.Sprintf("%s/sendToDevice/m.room.encrypted/%s-key%d", v3, d.txn(m), i)
			if err := d.request(m.sender, "PUT", path, map[string]interface{}{"messages": batch}, nil); err != nil {
				return err
			}
			batch = map[string]map[string]interface{}{}
		}
	}
	return nil
}

func (d *day) devicesIn(rm *room) (devices []*device) {
	for _, u := range rm.members {
		devices = append(devices, d.devicesOf[u.index]...)
	}
	return devices
}

// verifyDeliveries checks that every device received every acknowledged message of its rooms and
// every to-device message, and reports the latencies.
func (d *day) verifyDeliveries() {
	p := d.phase
	var inWave, afterWave, outsideHall, reconnects kit.Samples
	intervals := make([]kit.Samples, (d.seconds+kit.Interval-1)/kit.Interval)
	var undelivered, keysUndelivered, inLargeRooms int64
	for i, m := range d.messages {
		today := i - len(d.plan.night)
		if today >= 0 && len(m.room.members) >= largeRoomMin {
			inLargeRooms++
		}
		for _, v := range d.devicesIn(m.room) {
			if today >= 0 && d.plan.day[today].sharesKey && !v.keys[m.n] {
				keysUndelivered++
			}
			at, isReceived := v.received[m.n]
			if !isReceived && m.id != "" {
				undelivered++
			}
			// Latency counts only for other users' devices that were due to be online.
			if !isReceived || v.index == m.sender.index || m.start.Before(v.connect) {
				continue
			}
			offset, latency := m.start.Sub(d.start), at.Sub(m.start)
			intervals[offset/kit.Interval] = append(intervals[offset/kit.Interval], latency)
			if offset < d.dayWave {
				inWave = append(inWave, latency)
			} else {
				afterWave = append(afterWave, latency)
			}
			if d.profile.hallMax > 0 && m.room != d.rooms[len(d.rooms)-1] {
				outsideHall = append(outsideHall, latency)
			}
		}
	}
	for _, latencies := range intervals {
		p.Series["delivery p99"] = append(p.Series["delivery p99"], kit.Ms(latencies.Sorted().At(.99)))
	}
	syncs := 0
	for _, s := range d.streams {
		syncs += s.syncs
		if !s.caughtUp.IsZero() {
			reconnects = append(reconnects, s.caughtUp.Sub(s.connect))
		}
	}
	p.Check("undelivered", undelivered)
	p.Check("to_device_undelivered", keysUndelivered)
	p.Check("delivered_twice", 0)
	p.Metric("messages", "", float64(len(d.plan.day)), kit.Info)
	p.Metric("large-room messages", "", float64(inLargeRooms), kit.Info)
	p.Metric("timed deliveries", "", float64(len(inWave)+len(afterWave)), kit.Info)
	p.Metric("sync responses", "", float64(syncs), kit.Info)
	p.Metric("requests repeated on another node", "", float64(d.retries.Load()), kit.Info)
	p.AddLatency("wave delivery ", inWave)
	p.AddLatency("delivery ", afterWave)
	p.AddLatency("delivery outside the hall ", outsideHall)
	p.AddLatency("reconnect ", reconnects)
	acks, _ := ackLatencies(d.today())
	p.AddLatency("send ", acks)
}
