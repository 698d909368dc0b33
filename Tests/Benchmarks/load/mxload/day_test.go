package main

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"testing"
	"time"

	"warbler/bench/kit"
)

var basic = dayProfiles["basic"]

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

func TestDemandingPlanHas100RoomsPerUserAndAHallOfAtMost5000(t *testing.T) {
	plan := planDay(dayProfiles["demanding"], 1, 5002, 1, time.Minute, time.Second, time.Second)
	counts := map[int]int{}
	for _, members := range plan.rooms {
		for _, u := range members {
			counts[u]++
		}
	}
	expectEqual(t, []int{counts[0], counts[4999], counts[5000]}, []int{100, 100, 99})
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
