package main

// End-to-end encryption in the demanding profile. The requests have the form and the size that
// `record-clients` shows. Ciphertexts are random, and only the signatures that servers check are real.

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand"
	"net/url"
	"strings"
	"sync"
	"time"

	"warbler/bench/kit"
)

const (
	oneTimeKeys    = 50  // the number that a device keeps on the server
	keyBatch       = 250 // the most users in a key query, and the most devices in a to-device request
	basicKeyBatch  = 20
	defaultKeyType = "m.secret_storage.default_key"
)

type object = map[string]interface{}

var encode = base64.RawStdEncoding.EncodeToString

var noisePool = func() string {
	raw := make([]byte, 3<<20)
	rand.Read(raw)
	return encode(raw)
}()

// noise returns Base64 text that compresses as badly as a ciphertext.
func noise(length int) string { return noisePool[rand.Intn(len(noisePool)-length):][:length] }

func hashOf(parts ...interface{}) []byte {
	sum := sha256.Sum256([]byte(fmt.Sprintln(parts...)))
	return sum[:]
}

// crossSigningKey derives a key from the user ID, so that a saved setup need not contain it.
func (u *user) crossSigningKey(usage string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(hashOf(u.id, usage))
}

func publicPart(key ed25519.PrivateKey) string { return encode(key.Public().(ed25519.PublicKey)) }

// sign adds the signature of one of the user's cross-signing keys to a value, and returns the signature.
func (u *user) sign(value object, usage string) string {
	others, _ := value["signatures"].(map[string]object)
	if others == nil {
		others = map[string]object{u.id: {}}
	}
	delete(value, "signatures")
	canonical, _ := json.Marshal(value)
	key := u.crossSigningKey(usage)
	signature := encode(ed25519.Sign(key, canonical))
	others[u.id]["ed25519:"+publicPart(key)] = signature
	value["signatures"] = others
	return signature
}

func (v *device) identityKey() string { return encode(hashOf(v.id, v.device, "ed25519")) }

func (v *device) deviceSignature() map[string]object {
	return map[string]object{v.id: {"ed25519:" + v.device: noise(86)}}
}

func (v *device) identity() object {
	return object{
		"user_id": v.id, "device_id": v.device, "signatures": v.deviceSignature(),
		"algorithms": []string{"m.olm.v1.curve25519-aes-sha2", "m.megolm.v1.aes-sha2"},
		"keys":       object{"curve25519:" + v.device: noise(43), "ed25519:" + v.device: v.identityKey()},
	}
}

// signedKeys returns one-time keys with consecutive IDs.
func (v *device) signedKeys(first, count int) object {
	keys := object{}
	for i := first; i < first+count; i++ {
		keys[fmt.Sprintf("signed_curve25519:%011d", i)] = object{"key": noise(43), "signatures": v.deviceSignature()}
	}
	return keys
}

func (d *day) publishKeys(v *device, identity object) error {
	body := object{"device_keys": identity, "one_time_keys": v.signedKeys(0, oneTimeKeys), "fallback_keys": v.signedKeys(-1, 1)}
	return d.request(v.user, "POST", v3+"/keys/upload", body, nil)
}

func accountDataPath(u *user, kind string) string {
	return v3 + "/user/" + url.PathEscape(u.id) + "/account_data/" + kind
}

// enableRecovery creates the user's cross-signing keys and key backup.
func (d *day) enableRecovery(v *device) error {
	keys := object{}
	for _, usage := range []string{"master", "self_signing", "user_signing"} {
		public := publicPart(v.crossSigningKey(usage))
		key := object{"user_id": v.id, "usage": []string{usage}, "keys": object{"ed25519:" + public: public}}
		if usage == "master" {
			key["signatures"] = v.deviceSignature()
		}
		v.sign(key, "master")
		keys[usage+"_key"] = key
	}
	var backup struct{ Version string }
	err := d.requests(v.user,
		call{"POST", v3 + "/keys/device_signing/upload", keys, nil},
		call{"PUT", accountDataPath(v.user, defaultKeyType), object{"key": noise(32)}, nil},
		call{"POST", v3 + "/room_keys/version", object{
			"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2",
			"auth_data": object{"public_key": noise(43), "signatures": v.deviceSignature()},
		}, &backup})
	d.backups[v.index] = backup.Version
	return err
}

func sessionID(m *msg) string { return encode(hashOf("session", m.n)) }

// megolmContent has the size of an encrypted message of 256 bytes.
func megolmContent(m *msg) string {
	return fmt.Sprintf(`"algorithm":"m.megolm.v1.aes-sha2","ciphertext":%q,"device_id":%q,"sender_key":%q,"session_id":%q`,
		noise(590), m.sender.device, noise(43), noise(43))
}

// basicKeyContent is the to-device message of the basic profile.
var basicKeyContent = `"ciphertext":"` + strings.Repeat("AwogQ2lwaGVydGV4", 64) + `"`

// olmContent has the size of an Olm message that contains a room key.
func olmContent() string {
	return `"algorithm":"m.olm.v1.curve25519-aes-sha2","ciphertext":{"` + noise(43) + `":{"body":"` + noise(2050) +
		`","type":1}},"sender_key":"` + noise(43) + `"`
}

// byDevice returns {"name":{USER:{DEVICE:VALUE}}}. The devices of one user must be adjacent.
func byDevice(name string, devices []*device, value func() []byte) []byte {
	body := []byte(`{"` + name + `":{`)
	for i, v := range devices {
		switch {
		case i == 0:
			body = append(body, `"`+v.id+`":{`...)
		case v.index != devices[i-1].index:
			body = append(body, `},"`+v.id+`":{`...)
		default:
			body = append(body, ',')
		}
		body = append(append(body, `"`+v.device+`":`...), value()...)
	}
	return append(body, "}}}"...)
}

// inBatches calls step with the bounds of consecutive batches, until it fails.
func inBatches(count, size int, step func(from, to int) error) (err error) {
	for from := 0; from < count && err == nil; from += size {
		to := from + size
		if to > count {
			to = count
		}
		err = step(from, to)
	}
	return err
}

// sessions is what the devices have exchanged since the start of the day.
type sessions struct {
	sync.Mutex
	sharedAt map[seat]time.Duration // when a sender last looked for devices that lack its room key
	olm      map[[2]*device]bool    // the pairs of devices that have set up an Olm session
	keysDue  map[*msg][]*device
}

// keyRecipients returns the devices that need the room key of a message, and expects its arrival there.
// An existing session is shared only with the devices that have appeared since its last use.
func (d *day) keyRecipients(m *msg, isNewSession bool) (devices []*device) {
	d.sessions.Lock()
	defer d.sessions.Unlock()
	now, source := d.now(), seat{rm: m.room, u: m.sender}
	for _, v := range d.devicesIn(m.room) {
		appeared := latest(v.published.get(), d.joinedAt(v, m.room))
		isSender := d.profile.isEncrypted && v.user == m.sender
		if !isSender && appeared <= now && (isNewSession || appeared > d.sessions.sharedAt[source]) {
			devices = append(devices, v)
		}
	}
	d.sessions.sharedAt[source], d.sessions.keysDue[m] = now, devices
	return devices
}

// shareKey sends the room key of a message to the devices.
func (d *day) shareKey(m *msg, devices []*device) error {
	size, content := basicKeyBatch, func() []byte { return d.marked(m, basicKeyContent) }
	if d.profile.isEncrypted {
		size, content = keyBatch, func() []byte { return d.marked(m, olmContent()) }
	}
	return inBatches(len(devices), size, func(from, to int) error {
		path := fmt.Sprintf("%s/sendToDevice/m.room.encrypted/%s-key%d", v3, d.txn(m), from)
		return d.request(m.sender, "PUT", path, byDevice("messages", devices[from:to], content), nil)
	})
}

// prepareToEncrypt makes the requests that precede an encrypted message.
func (d *day) prepareToEncrypt(sender *device, m *msg, isNewSession bool) error {
	if isNewSession {
		if err := d.loadMembers(sender, m.room); err != nil {
			return err
		}
		d.backUp(sender, []*msg{m})
	}
	devices := d.keyRecipients(m, isNewSession)
	if err := d.claimKeys(sender, d.withoutOlmSession(sender, devices)); err != nil {
		return err
	}
	return d.shareKey(m, devices)
}

func (d *day) loadMembers(v *device, rm *room) error {
	path := roomPath(rm) + "/members"
	if !v.isPhone {
		path += "?not_membership=leave"
	}
	return d.request(v.user, "GET", path, nil, nil)
}

// withoutOlmSession returns the devices with which the sender must first set up an Olm session.
func (d *day) withoutOlmSession(sender *device, devices []*device) (lacking []*device) {
	d.sessions.Lock()
	defer d.sessions.Unlock()
	for _, v := range devices {
		pair := [2]*device{sender, v}
		if v.number < sender.number {
			pair = [2]*device{v, sender}
		}
		draw := crc32.ChecksumIEEE([]byte(fmt.Sprint(d.seed, pair[0].number, pair[1].number)))
		if (v.isNew || draw%claimEvery == 0) && !d.sessions.olm[pair] {
			d.sessions.olm[pair] = true
			lacking = append(lacking, v)
		}
	}
	return lacking
}

// keyRequest makes a key query or claim. Like the SDKs, it treats a partial result as a failure.
func (d *day) keyRequest(v *device, path string, body []byte, check func(response []byte) error) error {
	return d.withConnection(v.user, func(c kit.Requester) error {
		status, response, err := c.Do("POST", v3+path, v.token, body, d.reqTimeout)
		if err == nil {
			err = kit.Decode(status, response, nil)
		}
		if err != nil {
			return err
		}
		if bytes.Contains(response, []byte(`"failures":{"`)) {
			return errors.New("bad_partial_keys")
		}
		return check(response)
	})
}

func (d *day) claimKeys(sender *device, devices []*device) error {
	if len(devices) == 0 {
		return nil
	}
	body := byDevice("one_time_keys", devices, func() []byte { return []byte(`"signed_curve25519"`) })
	return d.keyRequest(sender, "/keys/claim", body, func(response []byte) error {
		if bytes.Count(response, []byte(`"signed_curve25519:`)) != len(devices) {
			return errors.New("bad_claim_reply")
		}
		for _, v := range devices {
			v.claimedKeys.Add(1)
		}
		return nil
	})
}

func (d *day) queryKeys(v *device, users []string) error {
	return inBatches(len(users), keyBatch, func(from, to int) error {
		body := []byte(`{"device_keys":{"` + strings.Join(users[from:to], `":[],"`) + `":[]}}`)
		return d.keyRequest(v, "/keys/query", body, func(response []byte) error {
			if bytes.Count(response, []byte(`"master"`)) != to-from {
				return errors.New("bad_query_reply")
			}
			d.recordAnnouncements(v, response)
			return nil
		})
	})
}

// refreshKeys queries the keys of users in the background. A device makes one query at a time.
func (d *day) refreshKeys(v *device, users []string) {
	v.outdated.add(users, func() {
		d.react("key query", func() error { return v.outdated.drain(func(all []string) error { return d.queryKeys(v, all) }) })
	})
}

// backUp uploads the room keys of messages in the background. Element Web first waits for a random time.
func (d *day) backUp(v *device, messages []*msg) {
	upload := func(all []*msg) error {
		rooms := map[string]map[string]object{}
		for _, m := range all {
			if rooms[m.room.id] == nil {
				rooms[m.room.id] = map[string]object{"sessions": {}}
			}
			rooms[m.room.id]["sessions"][sessionID(m)] = json.RawMessage(fmt.Sprintf(
				`{"first_message_index":0,"forwarded_count":0,"is_verified":false,"session_data":{"ephemeral":%q,"ciphertext":"%s","mac":%q}}`,
				noise(43), noise(640), noise(11)))
		}
		return d.request(v.user, "PUT", v3+"/room_keys/keys?version="+url.QueryEscape(d.backups[v.index]), object{"rooms": rooms}, nil)
	}
	v.unsaved.add(messages, func() {
		d.react("key backup", func() error {
			if !v.isPhone {
				time.Sleep(time.Duration(rand.Int63n(int64(d.shortPause()))))
			}
			return v.unsaved.drain(upload)
		})
	})
}

// replaceClaimedKeys uploads as many one-time keys as other devices have claimed.
func (d *day) replaceClaimedKeys(v *device) {
	if count := v.claimedKeys.Swap(0); count > 0 {
		first := oneTimeKeys + v.replacedKeys.Add(count) - count
		d.react("key upload", func() error {
			return d.request(v.user, "POST", v3+"/keys/upload", object{"one_time_keys": v.signedKeys(int(first), int(count))}, nil)
		})
	}
}

// backlog is a set of items that one worker at a time processes in batches.
type backlog[Item comparable] struct {
	mu    sync.Mutex
	items map[Item]bool // nil while there is no worker
}

// add adds items, and calls startWorker if there is no worker. The worker must call drain.
func (b *backlog[Item]) add(items []Item, startWorker func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, item := range items {
		if b.items == nil {
			b.items = map[Item]bool{}
			defer startWorker()
		}
		b.items[item] = true
	}
}

// drain processes batches until no item is left, and returns the last error.
func (b *backlog[Item]) drain(process func([]Item) error) (err error) {
	for {
		var batch []Item
		b.mu.Lock()
		for item := range b.items {
			batch = append(batch, item)
			delete(b.items, item)
		}
		if batch == nil {
			b.items = nil
			b.mu.Unlock()
			return err
		}
		b.mu.Unlock()
		if problem := process(batch); problem != nil {
			err = problem
		}
	}
}
