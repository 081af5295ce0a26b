// Command driver runs commands from standard input in one session of go-zookeeper.
//
//	driver HOSTS TIMEOUT_MS
//
// ../drivers.py describes the protocol.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// codes maps the text of the library's errors back to the error codes of the protocol.
var codes = map[string]int{
	// The library has no name for RuntimeInconsistency.
	"unknown error: -2":            -2,
	zk.ErrConnectionClosed.Error(): -4,
	zk.ErrNoServer.Error():         -4,
	zk.ErrNoNode.Error():           -101,
	zk.ErrBadVersion.Error():       -103,
	zk.ErrNodeExists.Error():       -110,
	zk.ErrNotEmpty.Error():         -111,
	zk.ErrSessionExpired.Error():   -112,
}

var states = map[zk.State]string{
	zk.StateConnecting: "connecting",
	zk.StateHasSession: "connected",
	zk.StateExpired:    "expired",
}

var eventTypes = map[zk.EventType]string{
	zk.EventNodeCreated:         "created",
	zk.EventNodeDeleted:         "deleted",
	zk.EventNodeDataChanged:     "changed",
	zk.EventNodeChildrenChanged: "children",
}

var openACL = zk.WorldACL(zk.PermAll)

// orderedHosts tries the servers in the given order, so that a test can choose the first.
type orderedHosts struct {
	servers        []string
	next, failures int
}

// Init ignores its argument, which the library has shuffled.
func (h *orderedHosts) Init([]string) error { return nil }
func (h *orderedHosts) Len() int            { return len(h.servers) }
func (h *orderedHosts) Connected()          { h.failures = 0 }

func (h *orderedHosts) Next() (server string, triedAll bool) {
	server = h.servers[h.next%h.Len()]
	triedAll = h.failures > 0 && h.failures%h.Len() == 0
	h.next++
	h.failures++
	return server, triedAll
}

// code returns the error code of err. Any other error of the library or the network gives -1.
func code(err error) int {
	if err == nil {
		return 0
	}
	if known, ok := codes[err.Error()]; ok {
		return known
	}
	log.Print(err)
	return -1
}

func number(text string) int32 {
	value, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		log.Fatal(err)
	}
	return int32(value)
}

// onEvent prints every event that the server sends, in order, even if no watch waits for it.
func onEvent(event zk.Event) {
	if name, ok := eventTypes[event.Type]; ok {
		fmt.Println("event", name, event.Path)
	} else if name, ok := states[event.State]; ok && event.Type == zk.EventSession {
		fmt.Println("state", name)
	}
}

func multi(conn *zk.Conn, args []string) ([]string, error) {
	var ops []any
	for len(args) > 0 {
		var op any
		name, path, second, used := args[0], args[1], args[2], 3
		switch name {
		case "create":
			op = &zk.CreateRequest{Path: path, Data: []byte(second), Acl: openACL, Flags: number(args[3])}
			used++
		case "set":
			op = &zk.SetDataRequest{Path: path, Data: []byte(second), Version: number(args[3])}
			used++
		case "delete":
			op = &zk.DeleteRequest{Path: path, Version: number(second)}
		case "check":
			op = &zk.CheckVersionRequest{Path: path, Version: number(second)}
		default:
			log.Fatalf("unknown operation %s", name)
		}
		ops, args = append(ops, op), args[used:]
	}
	responses, err := conn.Multi(ops...)
	var results []string
	for _, response := range responses {
		result := fmt.Sprint(code(response.Error))
		if response.String != "" {
			result += ":" + response.String
		}
		if response.Stat != nil {
			result += fmt.Sprint(":", response.Stat.Version)
		}
		results = append(results, result)
	}
	return results, err
}

func single(value any, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	return []string{fmt.Sprint(value)}, nil
}

func run(conn *zk.Conn, name string, args []string) ([]string, error) {
	switch name {
	case "session":
		return single(conn.SessionID(), nil)
	case "server":
		return single(conn.Server(), nil)
	case "multi":
		return multi(conn, args)
	case "create":
		return single(conn.Create(args[0], []byte(args[1]), number(args[2]), openACL))
	case "set":
		stat, err := conn.Set(args[0], []byte(args[1]), number(args[2]))
		if err != nil {
			return nil, err
		}
		return single(stat.Version, nil)
	case "get":
		data, _, err := conn.Get(args[0])
		return single(string(data), err)
	case "watch-data":
		data, _, _, err := conn.GetW(args[0])
		return single(string(data), err)
	case "watch-exists":
		exists, _, _, err := conn.ExistsW(args[0])
		if err == nil && !exists {
			err = zk.ErrNoNode
		}
		return nil, err
	case "watch-children":
		children, _, _, err := conn.ChildrenW(args[0])
		return children, err
	}
	log.Fatalf("unknown command %s", name)
	return nil, nil
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: driver HOSTS TIMEOUT_MS")
	}
	hosts := &orderedHosts{servers: strings.Split(os.Args[1], ",")}
	timeout := time.Duration(number(os.Args[2])) * time.Millisecond
	conn, _, err := zk.Connect(hosts.servers, timeout, zk.WithHostProvider(hosts), zk.WithEventCallback(onEvent))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		results, err := run(conn, words[0], words[1:])
		fmt.Println("reply", code(err), strings.Join(results, " "))
	}
}
