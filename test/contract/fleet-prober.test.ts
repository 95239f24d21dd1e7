// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the health checks of fleet members against real servers on loopback. health-probe.test.ts covers the range of
 * possible responses.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HealthCheck } from '../../src/fleet/global-service.ts'
import type { Sighting } from '../../src/fleet/sighting.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { type ProbedMember, Prober } from '../../src/programs/fleet/probing/prober.ts'
import { Witness } from '../../src/programs/fleet/probing/witness.ts'
import { SimClock } from '../sim/clock.ts'

const HTTP: HealthCheck = {
  probe: { type: 'http', path: '/health', host: null, port: null },
  intervalMs: 200,
  timeoutMs: 1000,
  passes: 2,
  fails: 3,
}
const TCP: HealthCheck = { ...HTTP, probe: { type: 'tcp', port: null } }
/** Generous upper bound for every wait in this file. */
const LIMIT_MS = 20_000

async function serve(context: TestContext, onConnection: (socket: Socket) => void): Promise<string> {
  const sockets = new Set<Socket>()
  const server: Server = createServer((socket) => {
    sockets.add(socket.on('error', () => undefined))
    onConnection(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const address = server.address()
  assert.ok(address !== null && typeof address === 'object')
  return `127.0.0.1:${address.port}`
}

const answers = (status: string) => (socket: Socket) =>
  void socket.once('data', () => socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\n\r\n`))
const silent = (socket: Socket) => void socket.resume()

/** Returns the address and port of a loopback endpoint on which nothing listens. */
async function closedPlace(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  server.close()
  assert.ok(address !== null && typeof address === 'object')
  return `127.0.0.1:${address.port}`
}

function open(context: TestContext, members: Readonly<Record<string, ProbedMember>>): Prober {
  const prober = new Prober({ clock: systemClock, random: Math.random, onChange: () => {} })
  context.after(() => prober.close())
  prober.set(new Map(Object.entries(members)))
  return prober
}

async function until(isSo: () => boolean): Promise<void> {
  for (const endMs = performance.now() + LIMIT_MS; !isSo(); await sleep(10))
    assert.ok(performance.now() < endMs, `timed out after ${LIMIT_MS} ms`)
}

async function judged(prober: Prober, key: string): Promise<Pick<Sighting, 'health' | 'why'>> {
  await until(() => prober.sighting(key)?.health !== 'unknown')
  const { health, why } = prober.sighting(key) ?? { health: 'unknown', why: 'it is not probed' }
  return { health, why }
}

const CASES: readonly (readonly [string, HealthCheck, ((socket: Socket) => void) | null, string])[] = [
  ['an HTTP server that returns 200', HTTP, answers('200 OK'), ''],
  ['an HTTP server that returns 500', HTTP, answers('500 Internal Server Error'), 'the answer has status 500'],
  ['an HTTP server that redirects', HTTP, answers('302 Found\r\nLocation: /'), 'the answer has status 302'],
  ['an HTTP server that never responds', { ...HTTP, timeoutMs: 300 }, silent, 'no answer within 300 ms'],
  ['a closed HTTP port', HTTP, null, 'nobody listens there'],
  ['a TCP port that accepts connections', TCP, silent, ''],
  ['a closed TCP port', TCP, null, 'nobody listens there'],
]

for (const [name, check, onConnection, why] of CASES) {
  test(`Prober reports ${name} as ${why === '' ? 'up' : `down (${why})`}`, async (context) => {
    const place = onConnection ? await serve(context, onConnection) : await closedPlace()
    const prober = open(context, { member: { check, places: [place], tenant: '' } })
    assert.deepEqual(await judged(prober, 'member'), { health: why === '' ? 'up' : 'down', why })
  })
}

test('Prober tries the next endpoint after a failure, so one dead node does not mark a cluster down', async (context) => {
  const places = [await closedPlace(), await closedPlace(), await serve(context, answers('200 OK'))]
  const prober = open(context, { member: { check: HTTP, places, tenant: '' } })
  assert.deepEqual(await judged(prober, 'member'), { health: 'up', why: '' })
})

test('Prober starts a probe that became due during the previous one as soon as that one ends', async (context) => {
  const sockets: Socket[] = []
  const place = await serve(context, (socket) => sockets.push(socket.resume()))
  const clock = new SimClock()
  const prober = new Prober({ clock, random: () => 0.4, onChange: () => {} })
  context.after(() => prober.close())
  const check = { ...HTTP, intervalMs: 1000, timeoutMs: LIMIT_MS }
  prober.set(new Map([['member', { check, places: [place], tenant: '' }]]))
  // Probes are due after 18 ms, 1,018 ms and 2,018 ms. The first one is still running when the second one is due.
  await clock.advance(1100)
  await until(() => sockets.length === 1)
  sockets[0]?.destroy()
  await until(() => prober.sighting('member')?.inRow === -1)
  await clock.advance(100)
  await until(() => sockets.length === 2)
})

test('Prober caps concurrent probes of 600 unresponsive members at 500 without delaying a healthy member', async (context) => {
  let [hanging, most, ended] = [0, 0, 0]
  const black = await serve(context, (socket) => {
    most = Math.max(most, ++hanging)
    socket.resume().on('close', () => {
      hanging--
      ended++
    })
  })
  let good = 0
  const bright = await serve(context, (socket) => {
    good++
    answers('200 OK')(socket)
  })
  const slow = { check: { ...HTTP, timeoutMs: 3000 }, places: [black], tenant: '' }
  const members = Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`slow-${at}`, slow]))
  const prober = open(context, { ...members, good: { check: HTTP, places: [bright], tenant: '' } })
  const whys = () => Object.keys(members).map((key) => prober.sighting(key)?.why)
  await until(() => whys().every((why) => why === 'no answer within 3000 ms'))
  most = 0
  let before = { good, ended }
  // Wait for three probes of the healthy member while the slow members occupy all their slots and none is released.
  await until(() => {
    if (ended !== before.ended || hanging < 500) before = { good, ended }
    return good >= before.good + 3
  })
  assert.equal(most, 500)
})

/**
 * Starts a TCP server in a child process. While the process is suspended, the kernel drops connections beyond its
 * accept queue of two.
 */
async function startStoppable(context: TestContext): Promise<{ child: ChildProcess; port: number }> {
  const script = `const server = require('node:net').createServer((socket) => socket.on('error', () => {}).resume())
    server.listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => console.log(server.address().port))`
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
  context.after(() => child.kill('SIGKILL'))
  const [port] = await once(child.stdout, 'data')
  return { child, port: Number(port) }
}

test('Witness becomes unreachable when the server stops accepting connections and recovers when it resumes', async (context) => {
  const { child, port } = await startStoppable(context)
  const changes: boolean[] = []
  const onChange = () => void changes.push(witness.isReached)
  const witness = new Witness({ address: '127.0.0.1', port, clock: systemClock, onChange })
  context.after(() => witness.close())
  assert.equal(witness.isReached, false)
  await until(() => witness.isReached)
  child.kill('SIGSTOP')
  const waiting = Array.from({ length: 4 }, () => connect(port, '127.0.0.1').on('error', () => undefined))
  context.after(() => waiting.forEach((socket) => socket.destroy()))
  await until(() => !witness.isReached)
  child.kill('SIGCONT')
  await until(() => witness.isReached)
  assert.deepEqual(changes, [true, false, true])
})

test('Witness treats a refused connection as reachable', async (context) => {
  const port = Number((await closedPlace()).split(':')[1])
  const witness = new Witness({ address: '127.0.0.1', port, clock: systemClock, onChange: () => {} })
  context.after(() => witness.close())
  await until(() => witness.isReached)
})
