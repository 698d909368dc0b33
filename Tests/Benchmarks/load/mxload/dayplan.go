package main

// The plan of the working-day scenario: who shares which rooms, and who does what at which time.
// The plan depends only on its parameters, so every server receives the same load.

import (
	"math/rand"
	"sort"
	"time"
)

// roomClass is a range of room sizes.
type roomClass struct {
	min, max int
	perUser  int // the number of such rooms in which each user is a member
	percent  int // the share of all messages
}

var roomClasses = []roomClass{
	{2, 2, 3, 50},
	{5, 20, 3, 35},
	{21, 100, 1, 12},
	{101, 500, 1, 3},
}

const (
	secondDeviceEvery = 3  // every third user has two devices
	readersMax        = 3  // the number of recipients who send a receipt for a message
	keyShareEvery     = 10 // on average, every tenth message starts a new encryption session
)

// dayPlan refers to users and rooms by index. All times are offsets from the start of the day.
type dayPlan struct {
	rooms   [][]int // the members of each room
	devices []plannedDevice
	night   []plannedMessage // sent before the day, while all devices are offline
	day     []plannedMessage // ordered by time
}

type plannedDevice struct {
	user    int
	connect time.Duration
}

type plannedMessage struct {
	room, sender int
	typing, at   time.Duration
	sharesKey    bool
	receipts     []plannedRead // the first reader also loads the history of the room
}

type plannedRead struct {
	user int
	at   time.Duration
}

// planDay plans a day of the given length in which each user sends one message per interval on
// average. The devices connect at random times during the wave, with which the day begins.
func planDay(seed int64, users int, interval, wave, length time.Duration) *dayPlan {
	random := rand.New(rand.NewSource(seed))
	within := func(d time.Duration) time.Duration { return time.Duration(random.Float64() * float64(d)) }
	plan := &dayPlan{}

	roomsOf := make([][][]int, len(roomClasses)) // by class and user
	for c, class := range roomClasses {
		roomsOf[c] = make([][]int, users)
		for round := 0; round < class.perUser; round++ {
			for rest := random.Perm(users); len(rest) > 0; {
				size := class.min + random.Intn(class.max-class.min+1)
				if len(rest)-size < class.min {
					// The remainder would be too small for a room of its own.
					if size = len(rest); size > class.max && size >= 2*class.min {
						size /= 2
					}
				}
				for _, u := range rest[:size] {
					roomsOf[c][u] = append(roomsOf[c][u], len(plan.rooms))
				}
				plan.rooms, rest = append(plan.rooms, rest[:size]), rest[size:]
			}
		}
	}
	for u := 0; u < users; u++ {
		plan.devices = append(plan.devices, plannedDevice{u, within(wave)})
	}
	for u := 0; u < users; u += secondDeviceEvery {
		plan.devices = append(plan.devices, plannedDevice{u, within(wave)})
	}

	message := func() plannedMessage {
		c := 0
		for draw := random.Intn(100); draw >= roomClasses[c].percent; c++ {
			draw -= roomClasses[c].percent
		}
		sender := random.Intn(users)
		return plannedMessage{sender: sender, room: roomsOf[c][sender][random.Intn(roomClasses[c].perUser)]}
	}
	for i := 0; i < users; i++ {
		plan.night = append(plan.night, message())
	}
	// With an interval of five minutes, a user types for 3 seconds and reads within 20 seconds.
	typingTime, readingTime := interval/100, interval/15
	for i := 0; i < int(float64(users)*float64(length)/float64(interval)); i++ {
		m := message()
		m.at = within(length)
		m.typing = m.at - typingTime
		m.sharesKey = random.Intn(keyShareEvery) == 0
		members := plan.rooms[m.room]
		for _, k := range random.Perm(len(members)) {
			if members[k] != m.sender && len(m.receipts) < readersMax {
				m.receipts = append(m.receipts, plannedRead{members[k], m.at + within(readingTime)})
			}
		}
		plan.day = append(plan.day, m)
	}
	sort.SliceStable(plan.day, func(a, b int) bool { return plan.day[a].at < plan.day[b].at })
	return plan
}
