package main

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"testing"
	"time"

	"warbler/bench/kit"
)

var basic, demanding = dayProfiles["basic"], dayProfiles["demanding"]

func expectEqual(t *testing.T, got, want interface{}) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, expected %+v", got, want)
	}
}

// Results of different releases are comparable only while the plan stays the same.
func TestBasicPlanIsFrozen(t *testing.T) {
	plan := planDay(basic, 1, 1000, 1, 5*time.Minute, time.Minute, 3*time.Minute)
	expectEqual(t, crc32.ChecksumIEEE([]byte(fmt.Sprint(*plan))), uint32(0x3c04fdfb))
}

func TestDemandingPlanHas100RoomsPerUser(t *testing.T) {
	plan := planDay(demanding, 1, 5002, 1, time.Minute, time.Second, time.Second)
	counts := map[int]int{}
	for _, members := range plan.rooms {
		for _, u := range members {
			counts[u]++
		}
	}
	expectEqual(t, []int{counts[0], counts[4999], counts[5000]}, []int{100, 100, 100})
	expectEqual(t, len(plan.rooms[len(plan.rooms)-1]), 5002)
}

func TestDemandingSeedsShareTheSetupButNotTheDay(t *testing.T) {
	a := planDay(demanding, 1, 200, 1, time.Minute, time.Second, time.Minute)
	b := planDay(demanding, 2, 200, 1, time.Second, time.Second, time.Minute)
	expectEqual(t, []interface{}{a.rooms, a.night}, []interface{}{b.rooms, b.night})
	if reflect.DeepEqual(a.devices, b.devices) || a.day[0].at == b.day[0].at {
		t.Error("the seed does not change the day")
	}
	changes, sessions := planChanges(b, 2, 200, time.Minute), 0
	for _, m := range b.day {
		if m.sharesKey {
			sessions++
		}
	}
	expectEqual(t, []int{len(b.day), len(changes.logins), len(changes.joins), 100 * sessions / len(b.day)}, []int{12000, 7, 25, 16})
	for _, j := range changes.joins {
		expectEqual(t, isMember(b.rooms[j.room], j.user), false)
	}
}

// newTestDay returns a day with one room and one phone for each of three users. The last user is not a member.
func newTestDay() (*day, *room) {
	r := &runner{options: &options{dayProfile: "demanding", dayUsers: 5, daySurge: 1, dayInterval: time.Hour, dayWave: 1, seconds: time.Hour}}
	d, rm := r.newDay(), &room{id: "!r"}
	d.plan, d.rooms, d.phase, d.start = &dayPlan{}, []*room{rm}, kit.NewPhase(""), time.Now().Add(-time.Minute)
	for i := 0; i < 3; i++ {
		v := newDevice(&user{index: i, id: fmt.Sprint("@", i)}, true)
		d.devices, d.devicesOf = append(d.devices, v), append(d.devicesOf, []*device{v})
	}
	rm.members = []*user{d.devices[0].user, d.devices[1].user}
	return d, rm
}

func TestNewMemberMustReceiveLaterMessagesAndTheRoomKeyOnce(t *testing.T) {
	d, rm := newTestDay()
	j := &join{user: d.devices[2].user}
	d.joins[rm.id] = j
	j.at.set(never)
	message := func(isNewSession bool) [2]int64 {
		m := &msg{room: rm, sender: rm.members[0], id: "$", start: time.Now()}
		d.keyRecipients(m, isNewSession)
		messages, keys := d.undelivered(m)
		return [2]int64{messages, keys}
	}
	expectEqual(t, [][2]int64{message(false), message(true)}, [][2]int64{{2, 0}, {2, 1}})
	j.at.set(d.now())
	expectEqual(t, [][2]int64{message(false), message(false), message(true)}, [][2]int64{{3, 1}, {3, 0}, {3, 2}})
	expectEqual(t, []bool{d.endsGap(d.devices[0], "!r", event{Sender: "@2"}), d.endsGap(d.devices[0], "!r", event{Sender: "@1"})}, []bool{false, true})
}

func TestOnlyAnInitialTimelineMayRepeatAMessage(t *testing.T) {
	d, _ := newTestDay()
	var e event
	e.Content.Mark = &mark{N: 1}
	for _, isInitial := range []bool{false, true, false} {
		d.handle(d.devices[0], &syncReply{timelines: []timeline{{isInitial: isInitial, events: []event{e}}}}, time.Now())
	}
	expectEqual(t, d.phase.Checks["delivered_twice"], int64(1))
}

func TestKeyChangeMustReachEveryDevice(t *testing.T) {
	d, _ := newTestDay()
	d.plan.devices = make([]plannedDevice, 3)
	d.announce("new")
	for i, response := range []string{"a new key", "an old key"} {
		d.recordAnnouncements(d.devices[i], []byte(response))
	}
	expectEqual(t, d.missingAnnouncements(), int64(2))
}

func TestOnlyALaterReceiptExcusesAMissingPush(t *testing.T) {
	d, rm := newTestDay()
	for i, receipts := range [][]plannedRead{nil, {{1, time.Minute}}, {{1, 2 * time.Hour}}, nil} {
		start := d.start.Add(time.Duration(i) * time.Second)
		d.plan.day = append(d.plan.day, plannedMessage{receipts: receipts})
		d.messages = append(d.messages, &msg{room: rm, id: fmt.Sprint("$", i), start: start, acked: start.Add(1)})
	}
	d.devices[1].pushes["$0"] = d.start.Add(time.Second)
	expectEqual(t, d.pushArrivals(), arrivals{kit.Samples{time.Second}, 2})
}

func TestSurgeAddsMessagesOnlyInATenthOfTheDay(t *testing.T) {
	var added [10]int
	for surge, sign := range map[int]int{1: -1, 5: 1} {
		for _, m := range planDay(basic, 1, 100, surge, time.Minute, time.Second, 10*time.Minute).day {
			added[m.at/time.Minute] += sign
		}
	}
	expectEqual(t, added, [10]int{5: 400})
}

func TestUsersOfAFailedNodeSpreadOverTheOthers(t *testing.T) {
	for user, want := range map[int][]int{1: {1, 0, 2, 1}, 4: {1, 2, 0, 1}} {
		for nth, node := range want {
			expectEqual(t, nodeFor(user, nth, 3), node)
		}
	}
}

func TestSignalsCountForTheActionThatCausedThem(t *testing.T) {
	const s = time.Second
	rm := &room{members: []*user{{index: 0}, {index: 1}, {index: 2}}}
	d := &day{runner: &runner{options: &options{seconds: time.Hour}}, plan: &dayPlan{}, rooms: []*room{rm}, start: time.Now()}
	for _, u := range rm.members {
		d.devicesOf = append(d.devicesOf, []*device{newDevice(u, true)})
	}
	// User 0 sends three messages, and user 1 reads each. Only user 2 receives anything.
	for i, at := range []time.Duration{10 * s, 20 * s, 30 * s} {
		d.plan.day = append(d.plan.day, plannedMessage{typing: at - 3*s, at: at, receipts: []plannedRead{{1, at + 2*s}}})
		d.messages = append(d.messages, &msg{room: rm, id: fmt.Sprint("$", i), start: d.start.Add(at), acked: d.start.Add(at + s)})
	}
	v := d.devicesOf[2][0]
	v.sightings[membership{0, 0}] = []sighting{{18 * s, ""}, {19 * s, ""}}
	v.sightings[membership{0, 1}] = []sighting{{13 * s, ""}, {25 * s, "$1"}}
	v.pushes["$2"] = d.start.Add(34 * s)
	expectEqual(t, d.typingArrivals(), arrivalsBySize{small: arrivals{kit.Samples{s}, 5}})
	expectEqual(t, d.receiptArrivals(), arrivalsBySize{small: arrivals{kit.Samples{13 * s, 3 * s}, 4}})
	expectEqual(t, d.pushArrivals(), arrivals{kit.Samples{4 * s}, 2})
}

func TestDayPlanDependsOnlyOnItsParameters(t *testing.T) {
	plan := func(seed int64) *dayPlan {
		return planDay(basic, seed, 300, 1, 5*time.Minute, time.Minute, 10*time.Minute)
	}
	if !reflect.DeepEqual(plan(1), plan(1)) || reflect.DeepEqual(plan(1), plan(2)) {
		t.Error("the seed does not determine the plan")
	}
	if p := plan(1); len(p.day) != 600 || len(p.devices) != 400 {
		t.Errorf("%d messages and %d devices, expected 600 and 400", len(p.day), len(p.devices))
	}
}

func TestDayRoomsAreDirectChatsOrHave5To500Members(t *testing.T) {
	for _, users := range []int{5, 6, 23, 101, 550, 10000} {
		for _, members := range planDay(basic, 1, users, 1, time.Minute, time.Second, time.Second).rooms {
			// With an odd number of users, one direct chat has three members.
			if n := len(members); n < 2 || n == 4 || n == 3 && users%2 == 0 || n > 500 {
				t.Errorf("%d users: a room has %d members", users, n)
			}
		}
	}
}

func TestDayChecks(t *testing.T) {
	for fault, want := range map[string][]string{
		"none":    nil,
		"lose":    {"lost_after_ack", "undelivered"},
		"dup":     {"duplicated", "delivered_twice"},
		"onelost": {"undelivered"},
	} {
		got := runFake(t, fault, (*runner).phaseDay)
		// The fake server never delivers to-device messages, receipts or typing notifications.
		for _, check := range append(want, "to_device_undelivered", "receipt_undelivered", "typing_never_delivered") {
			if got["day:/"+check] == 0 {
				t.Errorf("%s: %s was not noticed: %v", fault, check, got)
			}
			delete(got, "day:/"+check)
		}
		for check, count := range got {
			if count != 0 {
				t.Errorf("%s: false alarm: %s=%d", fault, check, count)
			}
		}
	}
}
