package main

// The phones of the demanding profile: their sliding sync requests and their push notifications.

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"
)

// roomListRequest is the request of Element X's room list after it has grown to all 100 rooms.
var roomListRequest = []byte(`{"conn_id":"room-list","lists":{"all_rooms":{"ranges":[[0,99]],"required_state":[` +
	`["m.room.name",""],["m.room.encryption",""],["m.room.member","$LAZY"],["m.room.member","$ME"],` +
	`["m.room.topic",""],["m.room.avatar",""],["m.room.canonical_alias",""],["m.room.power_levels",""],` +
	`["org.matrix.msc3401.call.member","*"],["m.room.join_rules",""],["m.room.tombstone",""],["m.room.create",""],` +
	`["m.room.history_visibility",""],["io.element.functional_members",""],["m.space.parent","*"],["m.space.child","*"]` +
	`],"timeline_limit":1,"filters":{}}},` +
	`"extensions":{"account_data":{"enabled":true},"receipts":{"enabled":true},"typing":{"enabled":true}}}`)

// encryptionRequest returns the request of Element X's second connection.
func encryptionRequest(since string) []byte {
	if since != "" {
		since = `,"since":` + strconv.Quote(since)
	}
	return []byte(`{"conn_id":"encryption","extensions":{"to_device":{"enabled":true` + since + `},"e2ee":{"enabled":true}}}`)
}

// startPushGateway serves a push gateway and registers a pusher for each phone.
// The push key is the index of the device.
func (d *day) startPushGateway() *http.Server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fatal(err)
	}
	gateway := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		d.fail("push", d.recordPush(q))
		fmt.Fprint(w, `{"rejected":[]}`)
	})}
	go gateway.Serve(listener)
	data := map[string]string{"url": fmt.Sprintf("http://%s/_matrix/push/v1/notify", listener.Addr()), "format": "event_id_only"}
	var phones []int
	for i, v := range d.devices {
		if v.isPhone {
			phones = append(phones, i)
		}
	}
	d.prepare("pushers", len(phones), func(i int) error {
		return d.request(d.devices[phones[i]].user, "POST", v3+"/pushers/set", map[string]interface{}{
			"kind": "http", "app_id": "org.mxload", "app_display_name": "mxload", "device_display_name": "Phone",
			"lang": "en", "pushkey": strconv.Itoa(phones[i]), "data": data,
		}, nil)
	})
	return gateway
}

func (d *day) recordPush(q *http.Request) error {
	var body struct {
		Notification struct {
			Event   string `json:"event_id"`
			Devices []struct {
				Index uint `json:"pushkey,string"`
			}
		}
	}
	if err := json.NewDecoder(q.Body).Decode(&body); err != nil {
		return err
	}
	for _, target := range body.Notification.Devices {
		if target.Index >= uint(len(d.devices)) {
			return errors.New("bad_push_key")
		}
		v := d.devices[target.Index]
		v.mu.Lock()
		if v.pushes[body.Notification.Event].IsZero() {
			v.pushes[body.Notification.Event] = time.Now()
		}
		v.mu.Unlock()
	}
	return nil
}
