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

// dayProfile describes the rooms and the clients of an organisation.
type dayProfile struct {
	classes     []roomClass
	hallMax     int // the largest size of the hall, one further room for all users; 0 for none
	isEncrypted bool
	hasPhones   bool // every second device uses sliding sync and has a pusher
}

var dayProfiles = map[string]*dayProfile{
	"basic": {classes: []roomClass{{2, 2, 3, 50}, {5, 20, 3, 35}, {21, 100, 1, 12}, {101, 500, 1, 3}}},
	"demanding": {
		classes: []roomClass{{2, 2, 20, 50}, {5, 20, 55, 35}, {21, 100, 20, 12}, {101, 500, 4, 3}},
		hallMax: 5000, isEncrypted: true, hasPhones: true,
	},
}

const (
	smallRoomMax      = 20
	largeRoomMin      = 101
	hallMessageEvery  = 500
	secondDeviceEvery = 3  // every third user has two devices
	readersMax        = 3  // the number of recipients who send a receipt for a message
	keyShareEvery     = 10 // on average, every tenth message starts a new encryption session
)

// dayPlan refers to users and rooms by index. All times are offsets from the start of the day.
type dayPlan struct {
	rooms   [][]int // the members of each room; the hall is the last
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
// From the middle of the day, the rate of messages is multiplied by surge for a tenth of the day.
func planDay(profile *dayProfile, seed int64, users, surge int, interval, wave, length time.Duration) *dayPlan {
	roomClasses := profile.classes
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

	var hall []int
	for u := 0; u < users && u < profile.hallMax; u++ {
		hall = append(hall, u)
	}
	if hall != nil {
		plan.rooms = append(plan.rooms, hall)
	}

	message := func(i int) plannedMessage {
		if hall != nil && i%hallMessageEvery == 0 {
			return plannedMessage{sender: hall[random.Intn(len(hall))], room: len(plan.rooms) - 1}
		}
		c := 0
		for draw := random.Intn(100); draw >= roomClasses[c].percent; c++ {
			draw -= roomClasses[c].percent
		}
		sender := random.Intn(users)
		return plannedMessage{sender: sender, room: roomsOf[c][sender][random.Intn(roomClasses[c].perUser)]}
	}
	for i := 0; i < users; i++ {
		plan.night = append(plan.night, message(i))
	}
	// With an interval of five minutes, a user types for 3 seconds and reads within 20 seconds.
	typingTime, readingTime := interval/100, interval/15
	usual := int(float64(users) * float64(length) / float64(interval))
	for i := 0; i < usual+usual*(surge-1)/10; i++ {
		m := message(i)
		if m.at = within(length); i >= usual {
			m.at = length/2 + m.at/10
		}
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
