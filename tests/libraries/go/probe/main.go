// The failover probe for go-redis; see tests/clients/failover.py.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

const ttl = 5 * time.Minute

func main() {
	ctx := context.Background()
	dialer := &net.Dialer{Timeout: time.Second}
	dial := dialer.DialContext
	if ca := os.Getenv("LEASE_CA_FILE"); ca != "" {
		os.Setenv("SSL_CERT_FILE", ca)
		dial = (&tls.Dialer{NetDialer: dialer}).DialContext
	}
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:       "lease-store",
		SentinelAddrs:    strings.Split(os.Getenv("LEASE_SENTINELS"), ","),
		Password:         os.Getenv("LEASE_PASSWORD"),
		SentinelPassword: os.Getenv("LEASE_PASSWORD"),
		Dialer:           dial,
		DialTimeout:      5 * time.Second,
		ReadTimeout:      time.Second,
		DialerRetries:    1,
		MaxRetries:       -1,
	})
	lock := obtain(ctx, client)
	for ; ; time.Sleep(100 * time.Millisecond) {
		if err := lock.Refresh(ctx, ttl, nil); err != nil {
			fmt.Println("error", err)
		} else if token, err := client.Do(ctx, "LEASE.TOKEN", lock.Key(), lock.Token()).Int64(); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", token)
		}
	}
}

// obtain repeats, because all probes start at once, and a dial can then exceed its timeout.
func obtain(ctx context.Context, client *redis.Client) *redislock.Lock {
	for ; ; time.Sleep(100 * time.Millisecond) {
		lock, err := redislock.Obtain(ctx, client, "probe:"+rand.Text(), ttl, nil)
		if err == nil {
			return lock
		}
		fmt.Println("error", err)
	}
}
