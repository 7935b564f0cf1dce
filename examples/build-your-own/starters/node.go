// A starter: it reads the four flags, and answers a ping.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strings"
)

var port = flag.Int("port", 8001, "the port to listen on")
var peerList = flag.String("peers", "", "the addresses of the peers, separated by commas")
var pingfreq = flag.Int("pingfreq", 10, "seconds between pings")
var timeout = flag.Int("timeout", 15, "seconds that a request to a peer may take")

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

func main() {
	flag.Parse()
	peers := strings.FieldsFunc(*peerList, func(c rune) bool { return c == ',' })
	// Add your routes here. Handlers run in parallel, so guard your data with a sync.Mutex.
	http.HandleFunc("/ping", func(w http.ResponseWriter, r *http.Request) {
		answer(w, 200, map[string]string{"message": "pong"})
	})
	log.Printf("Listening on port %d, with %d peers", *port, len(peers))
	log.Fatal(http.ListenAndServe(fmt.Sprintf("127.0.0.1:%d", *port), nil))
}
