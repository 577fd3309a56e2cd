<?php
// Symfony Lock, Symfony Semaphore and Laravel's limiters against the nodes in LEASE_NODES, from Debian's packages.
// Contenders use different nodes.

declare(strict_types=1);

require 'Illuminate/Redis/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Symfony/Component/Semaphore/autoload.php';

use Illuminate\Contracts\Redis\LimiterTimeoutException;
use Illuminate\Redis\Connections\PhpRedisConnection;
use Illuminate\Redis\Limiters\DurationLimiter;
use Symfony\Component\Lock;
use Symfony\Component\Semaphore;

// These libraries report a server error as "not acquired", so every error is made fatal.
final class StrictRedis extends Redis
{
    #[ReturnTypeWillChange]
    public function eval($script, $args = [], $num_keys = 0): mixed
    {
        $result = parent::eval($script, $args, $num_keys);
        if (null !== $error = $this->getLastError()) {
            throw new Error("$error, in the script $script");
        }
        return $result;
    }
}

function connect(int $node): Redis
{
    $lines = explode("\n", trim(getenv('LEASE_NODES')));
    [$host, $port] = explode(':', strtok($lines[$node % count($lines)], ' '));
    $redis = new StrictRedis();
    $redis->connect($host, (int) $port);
    return $redis;
}

function check(bool $condition, string $what): void
{
    if (!$condition) {
        throw new AssertionError($what);
    }
}

function throws(string $class, callable $call): bool
{
    try {
        $call();
    } catch (Exception $exception) {
        return $exception instanceof $class ? true : throw $exception;
    }
    return false;
}

function waitUntil(string $what, callable $condition): void
{
    for ($deadline = time() + 30; !$condition(); usleep(20_000)) {
        check(time() < $deadline, "not within 30 s: $what");
    }
}

// Runs `$attempt(node)` in six processes at once, and returns how many succeeded.
function race(callable $attempt): int
{
    for ($node = 0; $node < 6; $node++) {
        if (pcntl_fork() === 0) {
            exit($attempt($node) ? 0 : 1);
        }
    }
    for ($codes = []; pcntl_wait($status) > 0;) {
        $codes[] = pcntl_wifexited($status) ? pcntl_wexitstatus($status) : -1;
    }
    check(count($codes) === 6 && max($codes) <= 1 && min($codes) >= 0, 'no contender fails');
    return 6 - array_sum($codes);
}

function lock(int $node, string $name, float $ttl = 60): Lock\LockInterface
{
    return (new Lock\LockFactory(new Lock\Store\RedisStore(connect($node))))->createLock($name, $ttl, false);
}

function semaphore(int $node, string $name, int $weight, float $ttl = 60): Semaphore\SemaphoreInterface
{
    $factory = new Semaphore\SemaphoreFactory(new Semaphore\Store\RedisStore(connect($node)));
    return $factory->createSemaphore($name, 5, $weight, $ttl, false);
}

function laravel(int $node): PhpRedisConnection
{
    return new PhpRedisConnection(connect($node));
}

$tests['Symfony Lock excludes, extends and releases'] = function (string $name) {
    check(race(fn ($node) => lock($node, "$name:race")->acquire()) === 1, 'one contender wins');
    [$first, $second] = [lock(0, $name), lock(1, $name)];
    check($first->acquire() && $first->isAcquired(), 'the first acquires');
    check(!$second->acquire() && !$second->acquireRead(), 'the second is refused');
    $first->refresh(600);
    $ttl = connect(2)->ttl($name);
    check($ttl > 500 && $ttl <= 601, "the TTL is extended, but is $ttl");
    $first->release();
    check($second->acquire(), 'the second acquires');
    $second->release();
    check(connect(2)->exists($name) === 0, 'the key is gone');
};

$tests['Symfony Lock shares, promotes and demotes'] = function (string $name) {
    [$first, $second] = [lock(0, $name), lock(1, $name)];
    check($first->acquireRead() && $second->acquireRead(), 'readers share');
    check(!lock(2, $name)->acquire() && !$first->acquire(), 'readers exclude writers');
    $second->release();
    check($first->acquire() && !$second->acquireRead(), 'the last reader is promoted');
    check($first->acquireRead() && $second->acquireRead(), 'the writer is demoted');
};

$tests['Symfony Lock admits a waiter at expiry'] = function (string $name) {
    [$expired, $waiter] = [lock(0, $name), lock(1, $name)];
    check($expired->acquire(), 'the first acquires');
    $expired->refresh(2);
    check($waiter->acquire(true), 'the waiter acquires');
    check(!$expired->isAcquired(), 'the first has lost the lock');
    check(throws(Lock\Exception\LockConflictedException::class, $expired->refresh(...)), 'it cannot extend');
    $expired->release();
    check($waiter->isAcquired(), 'a late release frees nothing');
};

$tests['Symfony Semaphore counts weights, extends and releases'] = function (string $name) {
    check(race(fn ($node) => semaphore($node, "$name:race", 2)->acquire()) === 2, 'two contenders win');
    [$three, $two, $one] = [semaphore(0, $name, 3), semaphore(1, $name, 2), semaphore(2, $name, 1)];
    check($three->acquire() && $two->acquire() && $two->isAcquired(), 'weights up to the limit are admitted');
    check(!$one->acquire(), 'one more is refused');
    $three->refresh(600);
    check(connect(2)->ttl('{' . $name . '}:weight') > 500, 'the TTL is extended');
    $two->release();
    check(!$two->isAcquired() && $one->acquire(), 'a release makes room');
};

$tests['Symfony Semaphore drops an expired holder'] = function (string $name) {
    [$lasting, $expired, $waiter] = [semaphore(0, $name, 1), semaphore(1, $name, 4, 1), semaphore(2, $name, 4)];
    check($lasting->acquire() && $expired->acquire(), 'both acquire');
    waitUntil('the waiter acquires', $waiter->acquire(...));
    check($lasting->isAcquired() && !$expired->isAcquired(), 'only the expired holder is dropped');
    check(throws(Semaphore\Exception\SemaphoreExpiredException::class, $expired->refresh(...)), 'it cannot extend');
};

$tests['Laravel funnel'] = function (string $name) {
    $funnel = fn ($node, $name) => laravel($node)->funnel($name)->limit(2)->releaseAfter(60)->block(0);
    // A contender that exits inside its callback keeps its slot.
    $won = race(fn ($node) => $funnel($node, "$name:race")->then(fn () => exit(0), fn () => false));
    check($won === 2, 'two contenders win');
    $third = fn () => throws(LimiterTimeoutException::class, fn () => $funnel(2, $name)->then(fn () => null));
    check($funnel(0, $name)->then(fn () => $funnel(1, $name)->then($third)), 'two enter, and the third is refused');
    check(connect(2)->exists("{$name}1", "{$name}2") === 0, 'both slots are released');

    $inner = fn () => $funnel(1, $name)->limit(1)->block(30)->then(fn () => true);
    check($funnel(0, $name)->limit(1)->releaseAfter(1)->then($inner), 'a waiter enters when the slot expires');
};

$tests['Laravel throttle'] = function (string $name) {
    $throttle = fn ($node, $name) => laravel($node)->throttle($name)->allow(3)->every(600)->block(0);
    // A contender whose clock reading precedes the window would start a new one, so the window is opened first.
    check($throttle(0, $name)->then(fn () => true), 'the first call passes');
    $won = race(fn ($node) => $throttle($node, $name)->then(fn () => true, fn () => false));
    check($won === 2, 'two more calls pass');
    $limiter = new DurationLimiter(laravel(1), $name, 3, 600);
    check($limiter->tooManyAttempts() && $limiter->decaysAt > time(), 'the limit is reported');
    $limiter->clear();
    check($limiter->acquire() && $limiter->remaining === 2, 'clearing opens a new window');

    foreach ([0, 1] as $node) {
        $passed = $throttle($node, "$name:short")->allow(1)->every(1)->block(30)->then(fn () => true);
        check($passed, 'a waiter passes in the next window');
    }
};

foreach ($tests as $title => $test) {
    $test(bin2hex(random_bytes(8)));
    echo "ok $title\n";
}
