package main

// These tests run the phases against a small in-memory homeserver with injected faults,
// to verify that the correctness checks detect each fault.

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"warbler/bench/kit"
)

type fakeEvent struct {
	room string
	json string
	n    int
}

type fake struct {
	fault  string
	mu     sync.Mutex
	wake   chan struct{}
	users  map[string]string // token -> user id
	joined map[string]map[string]bool
	events []fakeEvent
	txn    map[string]string
	next   int
}

func newFake(fault string) *fake {
	return &fake{fault: fault, wake: make(chan struct{}), users: map[string]string{}, joined: map[string]map[string]bool{}, txn: map[string]string{}}
}

func (f *fake) id() int { f.next++; return f.next }

func (f *fake) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	reply := func(v interface{}) { json.NewEncoder(w).Encode(v) }
	type obj map[string]interface{}
	p := strings.Split(strings.TrimPrefix(q.URL.Path, v3+"/"), "/")
	f.mu.Lock()
	defer f.mu.Unlock()
	me := f.users[strings.TrimPrefix(q.Header.Get("Authorization"), "Bearer ")]
	var in map[string]interface{}
	if q.Method != "GET" {
		json.NewDecoder(q.Body).Decode(&in)
	}
	switch {
	case p[0] == "register":
		if in["auth"].(map[string]interface{})["session"] == nil {
			w.WriteHeader(401)
			reply(obj{"session": "s", "flows": []obj{{"stages": []string{"m.login.dummy"}}}})
			return
		}
		id, tok := "@"+in["username"].(string)+":fake", fmt.Sprint("t", f.id())
		f.users[tok] = id
		reply(obj{"user_id": id, "access_token": tok, "device_id": "D"})
	case p[0] == "login":
		id, tok := "@"+in["identifier"].(map[string]interface{})["user"].(string)+":fake", fmt.Sprint("t", f.id())
		f.users[tok] = id
		reply(obj{"user_id": id, "access_token": tok, "device_id": "E"})
	case p[0] == "user" || p[0] == "sendToDevice" || p[0] == "rooms" && (p[2] == "typing" || p[2] == "read_markers"):
		reply(obj{}) // accepted and discarded
	case p[0] == "createRoom":
		id := fmt.Sprintf("!%d:fake", f.id())
		f.joined[id] = map[string]bool{me: true}
		reply(obj{"room_id": id})
	case p[0] == "rooms" && p[2] == "join":
		f.joined[p[1]][me] = true
		reply(obj{})
	case p[0] == "rooms" && p[2] == "send":
		if id := f.txn[me+p[4]]; id != "" && f.fault != "retry" {
			reply(obj{"event_id": id})
			return
		}
		n := f.id()
		id := fmt.Sprintf("$%d", n)
		f.txn[me+p[4]] = id
		reply(obj{"event_id": id})
		e := func(id string) fakeEvent {
			b, _ := json.Marshal(obj{"event_id": id, "type": "m.room.message", "sender": me, "content": in})
			return fakeEvent{p[1], string(b), n}
		}
		odd := n%10 == 0
		switch {
		case f.fault == "lose" && odd:
			return
		case f.fault == "wrongid" && odd:
			f.events = append(f.events, e(id+"x"))
		default:
			f.events = append(f.events, e(id))
		}
		if f.fault == "dup" && odd {
			f.events = append(f.events, e(id))
		}
		close(f.wake)
		f.wake = make(chan struct{})
	case p[0] == "rooms" && p[2] == "messages":
		at := len(f.events)
		if s := q.URL.Query().Get("from"); s != "" {
			at, _ = strconv.Atoi(s)
		}
		limit, _ := strconv.Atoi(q.URL.Query().Get("limit"))
		var chunk []json.RawMessage
		for at--; at >= 0 && len(chunk) < limit; at-- {
			if f.events[at].room == p[1] {
				chunk = append(chunk, json.RawMessage(f.events[at].json))
			}
		}
		if f.fault == "swap" {
			swap(chunk)
		}
		r := obj{"chunk": chunk}
		if at > 0 {
			r["end"] = strconv.Itoa(at + 1)
		}
		reply(r)
	case p[0] == "sync":
		since, err := strconv.Atoi(q.URL.Query().Get("since"))
		if err != nil {
			since = len(f.events)
		}
		ms, _ := strconv.Atoi(q.URL.Query().Get("timeout"))
		late := time.After(time.Duration(ms) * time.Millisecond)
		for expired := false; ; {
			rooms := map[string][]json.RawMessage{}
			for _, e := range f.events[since:] {
				if f.joined[e.room][me] && !(f.fault == "onelost" && e.n%10 == 0 && strings.HasSuffix(me, "-1:fake")) {
					rooms[e.room] = append(rooms[e.room], json.RawMessage(e.json))
				}
			}
			if len(rooms) > 0 || expired {
				join := obj{}
				for id, l := range rooms {
					if f.fault == "swap" || f.fault == "disagree" && strings.HasSuffix(me, "-1:fake") {
						swap(l)
					}
					join[id] = obj{"timeline": obj{"events": l}}
				}
				reply(obj{"next_batch": strconv.Itoa(len(f.events)), "rooms": obj{"join": join}})
				return
			}
			wake := f.wake
			f.mu.Unlock()
			select {
			case <-wake:
				if f.fault == "swap" || f.fault == "disagree" {
					time.Sleep(30 * time.Millisecond) // gather some to swap
				}
			case <-q.Context().Done():
				expired = true
			case <-late:
				expired = true
			}
			f.mu.Lock()
		}
	default:
		w.WriteHeader(404)
		reply(obj{"errcode": "M_UNRECOGNIZED"})
	}
}

func swap(l []json.RawMessage) {
	if len(l) > 1 {
		l[0], l[1] = l[1], l[0]
	}
}

func runFake(t *testing.T, fault string, phases ...func(*runner)) map[string]int64 {
	t.Helper()
	srv := httptest.NewServer(newFake(fault))
	defer srv.CloseClientConnections()
	tg, err := kit.ParseTarget(srv.URL, false)
	if err != nil {
		t.Fatal(err)
	}
	r := &runner{report: &kit.Report{}, targets: []*kit.Target{tg}, pad: "x", options: &options{
		runID: "t", setupC: 4, users: 4, rooms: 1, members: 4, senders: "3", seconds: 200 * time.Millisecond,
		drain: time.Second, reqTimeout: 5 * time.Second, openRates: "200", openWorkers: 4,
		fanRooms: 1, fanMembers: 4, fanSenders: 3,
		dayProfile: "basic", daySurge: 1, dayUsers: 6, dayInterval: 20 * time.Millisecond, dayWave: 50 * time.Millisecond,
	}}
	null, _ := os.Open(os.DevNull)
	saved := os.Stdout
	os.Stdout = null
	defer func() { os.Stdout = saved }()
	for _, phase := range phases {
		phase(r)
	}
	sum := map[string]int64{}
	for _, p := range r.report.Phases {
		for k, v := range p.Checks {
			sum[strings.Fields(p.Name)[0]+"/"+k] += v
		}
		for k, v := range p.Errors {
			sum["errors/"+k] += v
		}
	}
	return sum
}

func TestChecks(t *testing.T) {
	warmup, fanPoll = 100*time.Millisecond, 300*time.Millisecond
	for fault, want := range map[string][]string{
		"none":     nil,
		"lose":     {"send/lost_after_ack", "fanout/lost_after_ack"},
		"dup":      {"send/duplicated", "fanout/duplicated"},
		"wrongid":  {"send/wrong_event_id", "fanout/wrong_event_id"},
		"swap":     {"send/real_time_order_broken", "fanout/real_time_order_broken"},
		"retry":    {"send/txn_retry_made_new_event"},
		"onelost":  {"fanout/lost_after_ack", "fanout/receivers_disagree_on_order"},
		"disagree": {"fanout/receivers_disagree_on_order"},
	} {
		fault, want := fault, want
		t.Run(fault, func(t *testing.T) {
			got := runFake(t, fault, (*runner).phaseSend, (*runner).phaseOpen, (*runner).phaseFanmax)
			for _, k := range want {
				if got[k] == 0 {
					t.Errorf("%s was not noticed: %v", k, got)
				}
			}
			if fault == "none" {
				for k, v := range got {
					if v != 0 {
						t.Errorf("false alarm: %s=%d", k, v)
					}
				}
			}
		})
	}
}

func TestSteadinessComparesTheLowestWholeIntervalWithTheMean(t *testing.T) {
	p, began, all := kit.NewPhase(""), time.Now(), []*msg{{}}
	for i, count := range []int{15, 5, 1} {
		for ; count > 0; count-- {
			all = append(all, &msg{id: "$", acked: began.Add(time.Duration(i) * kit.Interval)})
		}
	}
	reportSteadiness(p, all, began, 12*time.Second)
	expectEqual(t, p.Series["acked msgs/s"], []float64{3, 1})
	expectEqual(t, p.Metrics[0].Value, 50.0)
}

func TestBothKindsOfSyncResponseAreScanned(t *testing.T) {
	const (
		events   = `[{"event_id":"$e","type":"t","sender":"@\u0061","content":{"org.mxload":{"run":"r","n":7}}}]`
		gap      = `,"limited":true,"initial":true,"prev_batch":"p"}`
		lists    = `"device_lists":{"changed":["@c"],"left":["@d"]}`
		toDevice = `"to_device":{"next_batch":"d","events":` + events + `}`
		typing   = `{"content":{"user_ids":["@a"]},"type":"m.typing"}`
		receipt  = `{"type":"m.receipt","content":{"$e":{"m.read":{"@b":{"ts":1}}}}}`
		classic  = `{"next_batch":"n",` + lists + `,` + toDevice + `,"rooms":{"join":{"!r":{"timeline":{"events":` + events + gap +
			`,"ephemeral":{"events":[` + typing + `,` + receipt + `]}}}}}`
		sliding = `{"pos":"n","rooms":{"!r":{"timeline":` + events + gap + `},"extensions":{"e2ee":{` + lists + `},` + toDevice +
			`,"typing":{"rooms":{"!r":` + typing + `}},"receipts":{"rooms":{"!r":` + receipt + `}}}}`
	)
	var decoded []event
	expectEqual(t, json.Unmarshal([]byte(events), &decoded), nil)
	want := syncReply{"n", "d", []timeline{{"!r", "p", true, true, decoded}}, decoded, []signal{{"!r", "@a", ""}, {"!r", "@b", "$e"}}, []string{"@c"}}
	for document, scan := range map[string]func(*syncReply, *kit.Scanner){classic: (*syncReply).scan, sliding: (*syncReply).scanSliding} {
		reply, s := syncReply{}, kit.NewScanner([]byte(document))
		scan(&reply, s)
		expectEqual(t, s.Finish(), nil)
		expectEqual(t, reply, want)
	}
}
