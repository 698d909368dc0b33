package main

import (
	"reflect"
	"testing"
	"time"
)

func TestDayPlanDependsOnlyOnItsParameters(t *testing.T) {
	plan := func(seed int64) *dayPlan { return planDay(seed, 300, 5*time.Minute, time.Minute, 10*time.Minute) }
	if !reflect.DeepEqual(plan(1), plan(1)) || reflect.DeepEqual(plan(1), plan(2)) {
		t.Error("the seed does not determine the plan")
	}
	if p := plan(1); len(p.day) != 600 || len(p.devices) != 400 {
		t.Errorf("%d messages and %d devices, expected 600 and 400", len(p.day), len(p.devices))
	}
}

func TestDayRoomsAreDirectChatsOrHave5To500Members(t *testing.T) {
	for _, users := range []int{5, 6, 23, 101, 550, 10000} {
		for _, members := range planDay(1, users, time.Minute, time.Second, time.Second).rooms {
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
		// The fake server never delivers to-device messages.
		for _, check := range append(want, "to_device_undelivered") {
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
