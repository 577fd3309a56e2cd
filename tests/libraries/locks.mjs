// ioredis, node-redis, redlock 4 and 5, redis-semaphore's Mutex against this server: acquire, contend, extend, release, a
// lost lease.
//
// LEASE_NODES has a line for each node: its client address, its admin address, its process. With three nodes everything
// goes through a follower, and the leader is killed on the way.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'

import { waitUntil as poll } from './node/wait.mjs'

const require = createRequire(import.meta.url)

const nodes = process.env.LEASE_NODES.trim().split('\n').map((line) => {
  const [resp, admin, pid] = line.split(' ')
  const [host, port] = resp.split(':')
  return { host, port: Number(port), admin, pid: Number(pid) }
})

// Requests fail while the cluster has no leader.
const waitUntil = (what, condition) => poll(what, condition, { retryErrors: true })

async function leaderAndFollower() {
  if (nodes.length === 1) return [nodes[0], nodes[0]]
  return waitUntil('a leader', async () => {
    const { leader } = await (await fetch(`http://${nodes[0].admin}/v1/cluster`)).json()
    return leader && [nodes[leader - 1], nodes[leader % nodes.length]]
  })
}

const name = () => `lock:${randomUUID()}`

async function ioredis(Redis, node) {
  const c = new Redis({ host: node.host, port: node.port, db: 3, connectionName: 'test', retryStrategy: () => 50 })
  const key = name()
  assert.equal(await c.set(key, 'me', 'PX', 60000, 'NX'), 'OK')
  assert.equal(await c.set(key, 'you', 'PX', 60000, 'NX'), null)
  assert.ok((await c.call('LEASE.TOKEN', key, 'me')) > 0)
  assert.deepEqual(await c.multi().get(key).pexpire(key, 70000).exec(), [[null, 'me'], [null, 1]])
  assert.equal(await c.call('SET', key, 'me', 'IFEQ', 'me', 'PX', '60000'), 'OK')
  assert.equal(await c.call('DELIFEQ', key, 'you'), 0)
  assert.equal(await c.call('DELIFEQ', key, 'me'), 1)
  assert.equal(await c.set(key, 'me', 'PX', 30, 'NX'), 'OK')
  await waitUntil('it runs out and is taken', async () => (await c.set(key, 'you', 'PX', 60000, 'NX')) === 'OK')
  assert.equal(await c.call('DELIFEQ', key, 'me'), 0)
  await c.quit()
}

async function nodeRedis(node, RESP) {
  const { createClient } = require('redis')
  const c = createClient({ socket: { host: node.host, port: node.port }, database: 4, name: 'test', RESP })
  await c.connect()
  const key = name()
  assert.equal(await c.set(key, 'me', { NX: true, PX: 60000 }), 'OK')
  assert.equal(await c.set(key, 'you', { NX: true, PX: 60000 }), null)
  assert.ok((await c.sendCommand(['LEASE.TOKEN', key, 'me'])) > 0)
  assert.deepEqual(await c.multi().get(key).pExpire(key, 70000).exec(), ['me', 1])
  assert.equal(await c.sendCommand(['DELEX', key, 'IFEQ', 'me']), 1)
  const listener = c.duplicate()
  await listener.connect()
  const heard = []
  await listener.subscribe('news', (message) => heard.push(message))
  await c.publish('news', 'hello')
  await waitUntil('a message', () => heard.includes('hello'))
  await listener.close()
  await c.close()
}

async function redlock4(Redis, node) {
  const c = new Redis({ host: node.host, port: node.port })
  const Redlock = require('redlock4')
  const once = new Redlock([c], { retryCount: 0 })
  const patient = new Redlock([c], { retryCount: 1000, retryDelay: 20, retryJitter: 5 })
  const keys = [name(), name()]
  const held = await once.lock(keys, 60000)
  await assert.rejects(once.lock([keys[1]], 60000))
  await held.extend(70000)
  assert.ok((await c.pttl(keys[0])) > 60000)
  await held.unlock()
  // Redlock gives up if acquiring takes longer than the TTL, so the TTL is shortened afterwards.
  const short = await once.lock(keys, 60000)
  for (const key of keys) await c.pexpire(key, 50)
  const next = await patient.lock(keys, 60000)
  await assert.rejects(short.extend(1000))
  await next.unlock()
  // Its own tests begin so: a key that is no string fails its scripts.
  const replaced = await once.lock(keys[0], 60000)
  await c.del(keys[0])
  assert.equal(await c.sadd(keys[0], 'a', 'b'), 2)
  await assert.rejects(c.get(keys[0]), /WRONGTYPE/)
  await assert.rejects(once.lock(keys[0], 60000))
  await assert.rejects(replaced.extend(70000))
  await assert.rejects(replaced.unlock())
  await c.del(keys[0])
  assert.equal(await c.exists(...keys), 0)
  await c.quit()
}

async function redlock5(Redis, node) {
  const c = new Redis({ host: node.host, port: node.port })
  const Redlock = require('redlock5').default
  const once = new Redlock([c], { retryCount: 0 })
  once.on('error', () => {})
  const keys = [name(), name()]
  let held = await once.acquire(keys, 60000)
  await assert.rejects(once.acquire([keys[0]], 60000))
  held = await held.extend(70000)
  assert.ok((await c.pttl(keys[0])) > 60000)
  await held.release()
  const short = await once.acquire(keys, 50)
  const next = await waitUntil('it runs out', () => once.acquire(keys, 60000))
  await assert.rejects(short.release())
  await next.release()
  assert.equal(await c.exists(...keys), 0)
  await c.quit()
}

async function semaphoreMutex(Redis, node) {
  const c = new Redis({ host: node.host, port: node.port })
  const { Mutex } = require('redis-semaphore')
  const key = name()
  const options = { lockTimeout: 60000, refreshInterval: 0 }
  const first = new Mutex(c, key, options)
  const second = new Mutex(c, key, { ...options, acquireAttemptsLimit: 1 })
  await first.acquire()
  assert.equal(await second.tryAcquire(), false)
  await first.release()
  await second.acquire()
  await second.release()
  const lost = new Mutex(c, key, { lockTimeout: 60, refreshInterval: 0 })
  await lost.acquire()
  await first.acquire()
  await lost.release()
  assert.equal(await second.tryAcquire(), false, 'a late release takes nothing from its successor')
  await first.release()
  // It extends itself: its time rises again and again while it is held.
  const lasting = new Mutex(c, key, { lockTimeout: 60000, refreshInterval: 20 })
  await lasting.acquire()
  let before = await c.pttl(`mutex:${key}`)
  await waitUntil('the mutex is extended', async () => {
    const now = await c.pttl(`mutex:${key}`)
    const rose = now > before
    before = now
    return rose
  })
  assert.equal(await second.tryAcquire(), false)
  await lasting.release()
  await c.quit()
}

// A lock of each library from before the leader died stands after it, by the same token, and is extended and released as ever.
async function leaderKilled(Redis, leader, follower) {
  const { host, port } = follower
  const c = new Redis({ host, port })
  const plain = await require('redis').createClient({ socket: { host, port } }).connect()
  const [Redlock4, Redlock5] = [require('redlock4'), require('redlock5').default]
  const { Mutex } = require('redis-semaphore')
  const [key, mutexKey] = [name(), name()]
  assert.equal(await plain.set(key, 'me', { NX: true, PX: 120000 }), 'OK')
  const four = await new Redlock4([c], { retryCount: 0 }).lock(name(), 120000)
  let five = await new Redlock5([c], { retryCount: 0 }).acquire([name()], 120000)
  const mutex = new Mutex(c, mutexKey, { lockTimeout: 120000, refreshInterval: 0 })
  await mutex.acquire()
  const held = [[key, 'me'], [four.resource, four.value].flat(), [five.resources[0], five.value], [`mutex:${mutexKey}`, mutex.identifier]]
  const tokens = () => Promise.all(held.map((lock) => c.call('LEASE.TOKEN', ...lock)))
  const before = await tokens()
  assert.ok(before.every((token) => token > 0))

  process.kill(leader.pid, 'SIGKILL')
  await waitUntil('somebody leads', () => c.set(name(), 'me', 'PX', 60000, 'NX'))
  for (const [taken] of held) assert.equal(await c.set(taken, 'you', 'PX', 60000, 'NX'), null)
  assert.equal(await plain.sendCommand(['SET', key, 'me', 'IFEQ', 'me', 'PX', '130000']), 'OK')
  await four.extend(130000)
  five = await five.extend(130000)
  assert.deepEqual(await tokens(), before)
  await Promise.all([plain.sendCommand(['DELIFEQ', key, 'me']), four.unlock(), five.release(), mutex.release()])
  assert.equal(await c.exists(...held.map(([taken]) => taken)), 0)
  await plain.close()
  await c.quit()
}

const Redis5 = require('ioredis').Redis
const Redis6 = require('ioredis6').Redis
const [leader, follower] = await leaderAndFollower()
const tests = {
  'ioredis 5': () => ioredis(Redis5, follower),
  'ioredis 6': () => ioredis(Redis6, follower),
  'node-redis RESP2': () => nodeRedis(follower, 2),
  'node-redis RESP3': () => nodeRedis(follower, 3),
  'redlock 4': () => redlock4(Redis5, follower),
  'redlock 5': () => redlock5(Redis5, follower),
  'redis-semaphore': () => semaphoreMutex(Redis5, follower),
}
const all = async () => {
  for (const [title, test] of Object.entries(tests)) {
    await test()
    console.log('ok', title)
  }
}
await all()
if (leader !== follower) {
  await leaderKilled(Redis5, leader, follower)
  console.log('ok a leader that is killed')
  await all()
}
