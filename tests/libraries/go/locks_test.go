// redsync and bsm/redislock against the nodes in LEASE_NODES. Contenders use different nodes.
package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const retryDelay = 20 * time.Millisecond

var ctx = context.Background()

// A held lock of either library.
type held struct {
	value           string
	extend, release func() error
}

// An acquire function makes up to `tries` attempts, and returns errTaken if the lock stays taken.
type acquire func(client *redis.Client, key string, ttl time.Duration, tries int) (held, error)

var errTaken = errors.New("taken")

func withRedsync(client *redis.Client, key string, ttl time.Duration, tries int) (held, error) {
	mutex := redsync.New(goredis.NewPool(client)).NewMutex(key, redsync.WithExpiry(ttl), redsync.WithTries(tries),
		redsync.WithRetryDelay(retryDelay), redsync.WithTimeoutFactor(1))
	err := mutex.Lock()
	if _, taken := errors.AsType[*redsync.ErrTaken](err); taken {
		err = errTaken
	}
	checked := func(call func() (bool, error)) func() error {
		return func() error {
			if ok, err := call(); !ok {
				return errors.Join(errors.New("refused"), err)
			}
			return nil
		}
	}
	return held{mutex.Value(), checked(mutex.Extend), checked(mutex.Unlock)}, err
}

func withRedislock(client *redis.Client, key string, ttl time.Duration, tries int) (held, error) {
	retry := redislock.LimitRetry(redislock.LinearBackoff(retryDelay), tries-1)
	lock, err := redislock.Obtain(ctx, client, key, ttl, &redislock.Options{RetryStrategy: retry, Metadata: "job"})
	if errors.Is(err, redislock.ErrNotObtained) {
		return held{}, errTaken
	} else if err != nil {
		return held{}, err
	}
	extend := func() error { return lock.Refresh(ctx, ttl, nil) }
	return held{lock.Token() + lock.Metadata(), extend, func() error { return lock.Release(ctx) }}, nil
}

func connect(t *testing.T) (clients []*redis.Client) {
	for line := range strings.Lines(os.Getenv("LEASE_NODES")) {
		client := redis.NewClient(&redis.Options{Addr: strings.Fields(line)[0], ReadTimeout: time.Minute})
		t.Cleanup(func() { client.Close() })
		clients = append(clients, client)
	}
	if len(clients) != 3 {
		t.Fatal("LEASE_NODES must list three nodes")
	}
	return clients
}

func forEachLibrary(t *testing.T, test func(*testing.T, acquire, []*redis.Client, string)) {
	for name, library := range map[string]acquire{"redsync": withRedsync, "redislock": withRedislock} {
		t.Run(name, func(t *testing.T) { test(t, library, connect(t), rand.Text()) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func token(t *testing.T, client *redis.Client, key, value string) int64 {
	t.Helper()
	token, err := client.Do(ctx, "LEASE.TOKEN", key, value).Int64()
	if err != nil {
		t.Error("LEASE.TOKEN:", err)
	}
	return token
}

func TestContendersTakeTurnsWithRisingTokens(t *testing.T) {
	forEachLibrary(t, func(t *testing.T, lock acquire, clients []*redis.Client, key string) {
		var inside, last atomic.Int64
		var contenders sync.WaitGroup
		for i := range 12 {
			contenders.Go(func() {
				client := clients[i%len(clients)]
				holder, err := lock(client, key, time.Minute, 2000)
				if err != nil {
					t.Error(err)
					return
				}
				if inside.Add(1) != 1 {
					t.Error("two holders at once")
				}
				if next := token(t, client, key, holder.value); next <= last.Swap(next) {
					t.Errorf("token %d does not exceed the one before", next)
				}
				inside.Add(-1)
				if err := holder.release(); err != nil {
					t.Error(err)
				}
			})
		}
		contenders.Wait()
	})
}

func TestAnExtensionKeepsTheToken(t *testing.T) {
	forEachLibrary(t, func(t *testing.T, lock acquire, clients []*redis.Client, key string) {
		holder, err := lock(clients[0], key, time.Hour, 1)
		must(t, err)
		if _, err := lock(clients[1], key, time.Hour, 1); err != errTaken {
			t.Fatal("a second holder got", err)
		}
		before := token(t, clients[1], key, holder.value)
		must(t, clients[2].Expire(ctx, key, time.Minute).Err())
		must(t, holder.extend())
		if ttl := clients[2].PTTL(ctx, key).Val(); ttl <= time.Minute {
			t.Fatal("the TTL after an extension is", ttl)
		}
		if after := token(t, clients[2], key, holder.value); after != before {
			t.Fatal("the token changed from", before, "to", after)
		}
		must(t, holder.release())
		if err := clients[1].Get(ctx, key).Err(); err != redis.Nil {
			t.Fatal("GET after the release:", err)
		}
	})
}

func TestAnExpiredHolderCannotDisturbItsSuccessor(t *testing.T) {
	forEachLibrary(t, func(t *testing.T, lock acquire, clients []*redis.Client, key string) {
		expired, err := lock(clients[0], key, time.Hour, 1)
		must(t, err)
		must(t, clients[0].PExpire(ctx, key, 100*time.Millisecond).Err())
		successor, err := lock(clients[1], key, time.Minute, 2000)
		must(t, err)
		if expired.extend() == nil || expired.release() == nil {
			t.Fatal("the expired holder was not refused")
		}
		must(t, successor.release())
	})
}

func TestRedislockTakesAllKeysOrNone(t *testing.T) {
	clients, a, b, c := connect(t), rand.Text(), rand.Text(), rand.Text()
	lock, err := redislock.ObtainMulti(ctx, clients[0], []string{a, b}, time.Minute, nil)
	must(t, err)
	if _, err := redislock.ObtainMulti(ctx, clients[1], []string{c, b}, time.Minute, nil); err != redislock.ErrNotObtained {
		t.Fatal("an overlapping lock got", err)
	}
	if ttl, err := lock.TTL(ctx); ttl <= 0 {
		t.Fatal("TTL:", ttl, err)
	}
	must(t, lock.Release(ctx))
	if left, err := clients[2].Exists(ctx, a, b, c).Result(); left != 0 || err != nil {
		t.Fatal("keys left:", left, err)
	}
}
