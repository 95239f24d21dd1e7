// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the connection forwarding agent under AddressSanitizer, with firewalls, floods and malformed input.
 * conn-forwarding.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { globSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../lab/command.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { type ConnectionList, encodeOrder, encodePut } from '../../src/connections/codec.ts'
import { formatIp } from '../../src/lib/ip.ts'
import { NO_PLUGIN, PLUGINS } from './connections-plugins.ts'
import {
  ADDRESSES,
  broken,
  buildScene,
  close,
  eventually,
  inside,
  ip,
  leave,
  listed,
  listOf,
  moveTo,
  NODES,
  nft,
  openAt,
  PATIENCE_MS,
  PEER,
  PROGRAM,
  proxyRules,
} from './connections-scene.ts'

const CHECKED = join(sandboxDirectory() ?? '', 'connections')
const SOURCES = globSync(join(import.meta.dirname, '../../src/connections/native/*.c'))
const [writers] = await Promise.all([
  buildScene(),
  run([
    'clang',
    '-g',
    '-std=c11',
    '-fsanitize=address,undefined',
    '-fno-sanitize-recover=all',
    ...SOURCES,
    '-o',
    CHECKED,
  ]),
])
const [first, second] = writers
await Promise.all(writers.map((writer) => writer.restart([CHECKED]).then(() => writer.tell())))
after(leave)

const everywhere = (command: readonly string[], input?: (node: number) => string) =>
  Promise.all(NODES.map((node) => run(inside(`node-${node}`, ...command), input?.(node))))

/**
 * Opens connections at node-1, moves the address to node-2, which is the most hops away, and returns how many broke.
 */
async function brokenByMove(): Promise<number> {
  const sockets = await openAt(1, 5)
  await moveTo(2)
  const count = await broken(sockets)
  close(sockets)
  return count
}

test('a default-drop OUTPUT firewall resets forwarded connections at once, unless it accepts untracked packets', async () => {
  const output =
    'type filter hook output priority 0; policy drop; ct state established,related accept; meta l4proto icmpv6 accept'
  await nft('node-2', `table inet wall { chain output { ${output}; }; }`)
  assert.equal(await brokenByMove(), 20)
  const { passed, blocked } = await second.count()
  assert.ok(passed === 0 && blocked >= 20, `${passed} passed, ${blocked} blocked`)
  await nft('node-2', 'add rule inet wall output ct state untracked accept')
  assert.equal(await brokenByMove(), 0)
  await nft('node-2', 'delete table inet wall')
})

for (const [name, rulesOf] of Object.entries(PLUGINS)) {
  for (const iptables of ['iptables-nft', 'iptables-legacy']) {
    test(`connection forwarding works with the rules of ${name} in ${iptables} and a strict rp_filter`, async () => {
      await everywhere(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=1'])
      await everywhere([`${iptables}-restore`, '--wait'], rulesOf)
      assert.equal(await brokenByMove(), 0)
      assert.doesNotMatch((await everywhere([`${iptables}-save`])).join(''), /incompatible|metallb/)
      await everywhere([`${iptables}-restore`, '--wait'], () => NO_PLUGIN)
      assert.doesNotMatch(second.program.log, /writing them again/)
    })
  }
}

test('connection forwarding works with nf_conntrack_tcp_loose=0', async () => {
  await everywhere(['sysctl', '-w', 'net.netfilter.nf_conntrack_tcp_loose=0'])
  const chains = () => everywhere(['nft', 'list', 'chain', 'ip6', 'metallb', 'search'])
  await eventually('the agents have applied the setting', async () =>
    (await chains()).every((chain) => !chain.includes('invalid')),
  )
  assert.equal(await brokenByMove(), 0)
  await everywhere(['sysctl', '-w', 'net.netfilter.nf_conntrack_tcp_loose=1'])
})

test('the forwarding agent counts open connections in a conntrack dump that spans many netlink messages', async () => {
  await run(inside('node-1', 'conntrack', '--flush'))
  const sockets = await openAt(1, 100)
  assert.equal(await first.rules.countOpenConnections(), 400)
  close(sockets)
})

test('streams of large packets continue while the address moves between nodes', async () => {
  const sockets = await openAt(1, 1)
  const bytes = Buffer.alloc(4 << 20)
  let missing = 0
  for (const socket of sockets) socket.on('data', ({ length }: Buffer) => (missing -= length))
  for (const node of [2, 3, 1, 4]) {
    missing += bytes.length * sockets.length
    for (const socket of sockets) socket.write(bytes)
    await moveTo(node)
    await eventually(`all data is echoed through node-${node}`, () => missing === 0)
  }
  close(sockets)
})

const LIMIT = 400
for (const [name, sources, share] of [
  ['one address', 1, 1 / 4],
  ['forged addresses', 100_000, 1],
] as const) {
  test(`connection forwarding stays within its rate limit and breaks no connection during a flood from ${name}`, async (t) => {
    await second.rules.remove() // This also removes the token buckets that have the old rate.
    await second.restart([CHECKED, `--packets-per-second=${LIMIT}`])
    const sockets = await openAt(1, 10, [ADDRESSES[0]])
    await moveTo(2)
    const [before, startMs] = [await second.count(), performance.now()]
    const flood = run([PEER, 'flood', ADDRESSES[0], '5000', String(sources)])
    await eventually('the flood exceeds the limit', async () => (await second.count()).limited > before.limited)
    assert.equal(await broken(sockets), 0)
    await flood
    const now = await second.count()
    const [passed, seconds] = [now.passed - before.passed, (performance.now() - startMs) / 1000]
    t.diagnostic(`${passed} packets passed and ${now.limited - before.limited} dropped in ${seconds.toFixed(1)} s`)
    assert.ok(passed <= LIMIT * share * (seconds + 1 / 4) + 4 * sockets.length)
    assert.equal(await broken(sockets), 0)
    close(sockets)
  })
}

test('killing and restarting the forwarding agents under traffic breaks no connection', async () => {
  const sockets = await openAt(1, 5)
  await moveTo(2)
  const over = new AbortController()
  const traffic = (async () => {
    while (!over.signal.aborted) assert.equal(await broken(sockets), 0)
  })()
  const killing = writers.map(async (writer) => {
    for (let round = 0; round < 5; round++) {
      await writer.restart([CHECKED])
      await eventually('the speaker has connected again', () => writer.rules.state.code === 'writing')
    }
  })
  await Promise.all([traffic, Promise.all(killing).finally(() => over.abort())])
  close(sockets)
})

test('the forwarding rules stay active while a speaker is connected and expire after their lifetime', async () => {
  await second.restart([CHECKED, '--lifetime=3'])
  await second.tell()
  await sleep(3100)
  assert.equal(await brokenByMove(), 0)
  second.program.signal('SIGKILL')
  await eventually('the rules have expired', async () => !(await listed('node-2', 'ruleset')).includes('host timeout'))
  assert.equal(await brokenByMove(), 20)
  await run(inside('node-2', CHECKED, '--remove'))
  assert.deepEqual(await second.tables(), [])
  await second.restart([CHECKED])
})

/** Returns the set and map elements in node-1's kernel, as `set address port node`. */
async function elements(): Promise<string[]> {
  const found = []
  for (const family of await first.tables()) {
    const table = await listed('node-1', 'table', family, 'metallb')
    for (const [, set, list = ''] of table.matchAll(
      / (services|ask\d|rejected|icmp_addresses|icmp\d) \{[^{}]*elements = \{([^}]*)/g,
    )) {
      found.push(...list.split(',').map((element) => `${set} ${element.trim().replaceAll(/ [.:] /g, ' ')}`))
    }
  }
  return found.toSorted()
}

function elementsOf(lists: readonly ConnectionList[]): string[] {
  return lists
    .flatMap(({ finds, rejects }) => [
      ...rejects.map((address) => `rejected ${formatIp(address)}`),
      ...new Set(
        finds.flatMap(({ ip: address, ask }) => [
          ...(ask.length > 0 ? [`icmp_addresses ${formatIp(address)}`] : []),
          ...ask.slice(0, 3).map((node, hop) => `icmp${hop} ${formatIp(address)} ${formatIp(node)}`),
        ]),
      ),
      ...finds.flatMap(({ ip: address, port, ask }) => [
        `services ${formatIp(address)} ${port}`,
        ...ask.map((node, pass) => `ask${pass} ${formatIp(address)} ${port} ${formatIp(node)}`),
      ]),
    ])
    .toSorted()
}

/**
 * Returns a Service's forwarding list for a round. The port, the nodes and their number vary by round, and a fifth of
 * the Services is absent in each.
 */
function listIn(round: number, service: number): ConnectionList {
  const turn = service + round * (1 + (service % 7))
  if (turn % 5 === 0) return { finds: [], rejects: [] }
  const [address, prefix] =
    service % 2 ? [`2001:db8::${service}`, 'fd00::'] : [`198.18.${service >> 8}.${service & 255}`, '10.0.0.']
  const ask = Array.from({ length: turn % 4 }, (_, pass) => ip(`${prefix}${2 + ((turn + pass) % 3)}`))
  return { finds: [{ ip: ip(address), port: 80 + (turn % 2), ask }], rejects: turn % 3 ? [ip(address)] : [] }
}

test('the kernel holds the forwarding lists of 2,000 Services after restarts, flushes and tampering', async () => {
  const events = [
    () => first.tell({ finds: [], rejects: [] }),
    () => first.restart([CHECKED]),
    () => nft('node-1', `flush ruleset\n${proxyRules(1)}`),
    () => nft('node-1', 'flush map ip metallb ask0'),
    async () => nft('node-1', `delete table ip metallb\n${await listed('node-1', 'table', 'ip', 'metallb')}`),
    async () => {
      first.program.signal('SIGKILL')
      await first.program.ended()
      // Simulates a table from another version.
      await nft('node-1', 'delete table ip metallb\ntable ip metallb { set services { type mark; }; }')
      await first.restart([CHECKED])
    },
  ]
  for (const [round, event] of events.entries()) {
    await event()
    const lists = Array.from({ length: 2000 }, (_, service) => listIn(round, service))
    for (const [service, list] of lists.entries()) first.rules.set(`default/${service}`, list)
    await first.written()
    assert.deepEqual([first.rules.state, await elements()], [{ code: 'writing' }, elementsOf(lists)], `round ${round}`)
  }
})

test('the forwarding agent writes only the difference for a change', async () => {
  const untouched = elementsOf([listOf(1), listIn(0, 2)]).filter((element) => element !== 'services 192.0.2.80 81')
  // The periodic check restores the deleted element too, so an attempt that it interrupts is repeated.
  await eventually('a change leaves a deleted element alone', async () => {
    await first.restart([CHECKED])
    await first.tell()
    await nft('node-1', 'delete element ip metallb services { 192.0.2.80 . 81 }')
    first.rules.set('default/new', listIn(0, 2))
    await first.written()
    first.program.signal('SIGSTOP')
    const found = await elements()
    first.program.signal('SIGCONT')
    return found.join() === untouched.join()
  })
  await eventually('the check has restored it', async () => (await elements()).includes('services 192.0.2.80 81'))
})

test('the forwarding agent ignores text input, a diff without a full list, and a truncated list', async () => {
  first.rules.close()
  const before = await elements()
  const put = encodePut({ ip: ip('192.0.2.9'), port: 80, ask: [] })
  const text = Buffer.from('flush ruleset\n'.repeat(10))
  for (const records of [[text], [put, encodeOrder('commit')], [encodeOrder('whole'), put, put.subarray(0, 9)]]) {
    const socket = connect(first.socketPath).on('error', () => {})
    socket.end(Buffer.concat(records)).resume()
    await once(socket, 'close')
  }
  await sleep(1100) // Wait past the agent's next periodic check.
  assert.deepEqual(await elements(), before)
  assert.equal(first.program.log.match(/malformed record/g)?.length, 2)
})

test('without NET_ADMIN, the forwarding agent keeps running and the speaker reports the missing capability', async () => {
  await first.restart([PROGRAM], '-all')
  await first.tell()
  assert.match(JSON.stringify(first.rules.state), /"failing".*EPERM.*the capability NET_ADMIN/)
  await first.program.said('the kernel refuses the rules', PATIENCE_MS)
})

test('the forwarding agent names an invalid flag and exits without sanitizer findings', async () => {
  await assert.rejects(run([CHECKED, '--packets-per-second=-5']), /--packets-per-second=-5 is no flag, or its value/)
  await Promise.all(writers.map((writer) => writer.stop()))
})
