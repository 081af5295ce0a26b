// Three servers of etcd on this machine under the load of `oxkeeper bench --mix`, where etcd has a counterpart.
//
//	go run . --mix production --connections 32 --duration 10s
//
// Prints one line of JSON: operations per second, p50, p99 and p99.9 in ms, and the processor time of all servers for
// one operation in us.
// A getData is a serializable read, as it is answered by one server alone; a getChildren reads the keys below a
// prefix; a create is a transaction that puts a key which is not there; a multi is a transaction.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
)

const (
	servers    = 3
	pool       = 64
	remembered = 1000
)

// Shares of requests, as in crates/oxkeeper-bench/src/load/mix.rs.
type shares struct {
	get, list, create, set, multi int
	// Deletes among a hundred creates.
	deletes int
	// Least and most.
	operations, data [2]int
}

var mixes = map[string]shares{
	"read":        {get: 90, list: 10},
	"hot":         {get: 100},
	"list":        {get: 25, list: 75},
	"write":       {create: 60, set: 40, deletes: 49},
	"churn":       {create: 80, set: 20, deletes: 70},
	"production":  {get: 38, list: 4, create: 34, set: 9, multi: 11, deletes: 49, operations: [2]int{3, 7}},
	"multi":       {create: 25, set: 25, multi: 50, deletes: 49, operations: [2]int{5, 15}},
	"large-multi": {multi: 100, deletes: 49, operations: [2]int{10, 30}},
	"large-data": {get: 38, list: 4, create: 34, set: 9, multi: 11, deletes: 49, operations: [2]int{3, 7},
		data: [2]int{1024, 4096}},
}

var (
	ports  = flag.String("ports", "24101,24102,24103,24111,24112,24113", "three client ports, then three peer ports")
	rate   = flag.Int("rate", 0, "requests per second in total, or 0 for as many as possible")
	warmup = flag.Duration("warmup", 3*time.Second, "how long to run before measuring")
)

func main() {
	mix := flag.String("mix", "production", "which mix")
	connections := flag.Int("connections", 32, "clients, each with one request at a time")
	duration := flag.Duration("duration", 10*time.Second, "how long to measure")
	serving := flag.Int("serve", 0, "be the server with this number, in the directory --data")
	data := flag.String("data", "", "directory of all servers")
	flag.Parse()
	if strings.Count(*ports, ",") != 2*servers-1 {
		log.Fatalf("--ports needs %d ports", 2*servers)
	}
	if *serving > 0 {
		serve(*serving, *data)
		return
	}
	chosen, known := mixes[*mix]
	if !known {
		log.Fatalf("there is no mix %q", *mix)
	}
	if chosen.data[1] == 0 {
		chosen.data = [2]int{0, 162}
	}
	if err := run(*mix, chosen, *connections, *duration); err != nil {
		log.Fatal(err)
	}
}

func address(server, kind int) url.URL {
	return url.URL{Scheme: "http", Host: "127.0.0.1:" + strings.Split(*ports, ",")[servers*kind+server-1]}
}

// serve runs one server until it is killed.
func serve(number int, data string) {
	config := embed.NewConfig()
	config.Name = strconv.Itoa(number)
	config.Dir = filepath.Join(data, config.Name)
	config.LogLevel = "error"
	clients, peers := address(number, 0), address(number, 1)
	config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{clients}, []url.URL{clients}
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peers}, []url.URL{peers}
	var members []string
	for server := 1; server <= servers; server++ {
		peer := address(server, 1)
		members = append(members, fmt.Sprintf("%d=%s", server, peer.String()))
	}
	config.InitialCluster = strings.Join(members, ",")
	server, err := embed.StartEtcd(config)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(<-server.Err())
}

func run(mix string, chosen shares, connections int, duration time.Duration) error {
	data, err := os.MkdirTemp("", "etcd-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	program, err := os.Executable()
	if err != nil {
		return err
	}
	var endpoints []string
	var processes []*os.Process
	for number := 1; number <= servers; number++ {
		server := exec.Command(program, "--serve", strconv.Itoa(number), "--data", data, "--ports", *ports)
		server.Stderr = os.Stderr
		if err := server.Start(); err != nil {
			return err
		}
		defer server.Wait()
		defer server.Process.Kill()
		processes = append(processes, server.Process)
		client := address(number, 0)
		endpoints = append(endpoints, client.String())
	}
	clients := make([]*client, connections)
	for index := range clients {
		// As those of ZooKeeper, each speaks to one server.
		etcd, err := clientv3.New(clientv3.Config{Endpoints: endpoints[index%servers : index%servers+1]})
		if err != nil {
			return err
		}
		defer etcd.Close()
		clients[index] = &client{etcd: etcd, mix: mix, shares: chosen, index: index}
	}
	if err := prepare(clients[0].etcd); err != nil {
		return err
	}
	if _, err := load(clients, *warmup); err != nil {
		return err
	}
	before, err := cpuTime(processes)
	if err != nil {
		return err
	}
	latencies, err := load(clients, duration)
	if err != nil {
		return err
	}
	after, err := cpuTime(processes)
	if err != nil {
		return err
	}
	slices.Sort(latencies)
	count := len(latencies)
	return json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"throughput": float64(count) / duration.Seconds(),
		"p50_ms":     float64(latencies[count/2].Microseconds()) / 1000,
		"p99_ms":     float64(latencies[count*99/100].Microseconds()) / 1000,
		"p999_ms":    float64(latencies[count*999/1000].Microseconds()) / 1000,
		"cpu_us":     float64((after - before).Microseconds()) / float64(count),
	})
}

// prepare puts the keys that are always there, once there is a leader.
func prepare(etcd *clientv3.Client) error {
	limit, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for number := range pool {
		if _, err := etcd.Put(limit, pooled(number), ""); err != nil {
			return err
		}
	}
	_, err := etcd.Put(limit, "/hot", "")
	return err
}

// load lets all clients ask for so long; returns how long each request took.
func load(clients []*client, duration time.Duration) ([]time.Duration, error) {
	var all []time.Duration
	var failed error
	var lock sync.Mutex
	var group sync.WaitGroup
	var interval time.Duration
	if *rate > 0 {
		interval = time.Second * time.Duration(len(clients)) / time.Duration(*rate)
	}
	start := time.Now()
	for index, client := range clients {
		first := start.Add(interval * time.Duration(index) / time.Duration(len(clients)))
		group.Go(func() {
			latencies, err := client.ask(first, start.Add(duration), interval)
			lock.Lock()
			defer lock.Unlock()
			all = append(all, latencies...)
			if err != nil {
				failed = err
			}
		})
	}
	group.Wait()
	return all, failed
}

// cpuTime is what the servers have used: fields 14 and 15 of /proc/PID/stat, in ticks of 10 ms.
func cpuTime(processes []*os.Process) (time.Duration, error) {
	var sum time.Duration
	for _, process := range processes {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", process.Pid))
		if err != nil {
			return 0, err
		}
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		for _, field := range fields[11:13] {
			ticks, err := strconv.Atoi(field)
			if err != nil {
				return 0, err
			}
			sum += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return sum, nil
}

// client is one connection.
type client struct {
	etcd   *clientv3.Client
	mix    string
	shares shares
	index  int
	// Numbers of the keys that it has made, oldest first.
	made []int
	next int
}

func pooled(number int) string {
	return fmt.Sprintf("/pool/node-%07d", number)
}

func between(bounds [2]int) int {
	return bounds[0] + rand.IntN(bounds[1]-bounds[0]+1)
}

// ask sends one request at a time until end: the first at due, and the others at this interval, or at once if it is 0.
// As in `oxkeeper bench --rate`, a request that waited for an earlier reply counts from when it was due.
func (c *client) ask(due, end time.Time, interval time.Duration) ([]time.Duration, error) {
	var latencies []time.Duration
	for ; due.Before(end) && time.Now().Before(end); due = due.Add(interval) {
		from := due
		if wait := time.Until(due); wait > 0 || interval == 0 {
			time.Sleep(wait)
			from = time.Now()
		}
		if err := c.request(context.Background()); err != nil {
			return latencies, err
		}
		latencies = append(latencies, time.Since(from))
	}
	return latencies, nil
}

func (c *client) request(ctx context.Context) error {
	shares := c.shares
	pick := rand.IntN(shares.get + shares.list + shares.create + shares.set + shares.multi)
	is := func(share int) bool {
		pick -= share
		return pick < 0 && pick+share >= 0
	}
	var err error
	switch {
	case is(shares.get):
		_, err = c.etcd.Get(ctx, c.node(), clientv3.WithSerializable())
	case is(shares.list):
		parent := []string{"/pool/", "/passing/"}[rand.IntN(2)]
		_, err = c.etcd.Get(ctx, parent, clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithSerializable())
	case is(shares.create):
		if key, removed := c.oldest(); removed {
			_, err = c.etcd.Delete(ctx, key)
		} else {
			key := c.fresh()
			absent := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
			_, err = c.etcd.Txn(ctx).If(absent).Then(clientv3.OpPut(key, c.value())).Commit()
		}
	case is(shares.set):
		_, err = c.etcd.Put(ctx, c.node(), c.value())
	default:
		_, err = c.etcd.Txn(ctx).Then(c.operations()...).Commit()
	}
	return err
}

// operations of a multi. etcd allows one for each key: a second one is left out.
func (c *client) operations() []clientv3.Op {
	var operations []clientv3.Op
	used := map[string]bool{}
	for range between(c.shares.operations) {
		key, removed := "", false
		if rand.IntN(2) == 0 {
			if key, removed = c.oldest(); !removed {
				key = c.fresh()
			}
		} else {
			key = c.node()
		}
		if used[key] {
			continue
		}
		used[key] = true
		if removed {
			operations = append(operations, clientv3.OpDelete(key))
		} else {
			operations = append(operations, clientv3.OpPut(key, c.value()))
		}
	}
	return operations
}

// node is the hot one as often as one of the pool.
func (c *client) node() string {
	if c.mix == "hot" || rand.IntN(2) == 0 {
		return "/hot"
	}
	return pooled(rand.IntN(pool))
}

func (c *client) value() string {
	return strings.Repeat("x", between(c.shares.data))
}

// oldest of the keys that it has made, if it is the time to delete one.
func (c *client) oldest() (string, bool) {
	if rand.IntN(100) >= c.shares.deletes || len(c.made) == 0 {
		return "", false
	}
	number := c.made[0]
	c.made = c.made[1:]
	return c.passing(number), true
}

func (c *client) fresh() string {
	c.made = append(c.made, c.next)
	c.next++
	if len(c.made) > remembered {
		c.made = c.made[1:]
	}
	return c.passing(c.next - 1)
}

func (c *client) passing(number int) string {
	return fmt.Sprintf("/passing/%d-%d", c.index, number)
}
