// SPDX-License-Identifier: Apache-2.0
/**
 * Changes the tables of a real kernel while the speaker or the nftables agent dumps them. The kernel resumes a dump by
 * position, so it then skips or repeats entries. This process runs with the library of interrupt-dump.c.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { toRedispatchEntry } from '../../../src/features/retry/speaker/nftables-entries.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import type { Link, LinkMonitor } from '../../../src/net/links.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import type { AgentTable } from '../../../src/nftables-agent/agent-protocol.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { runLocalIpBatch } from '../../framework/netns/ip-batch.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'

const RTM_GETLINK = 18
const RTM_GETADDR = 22
/** NFT_MSG_GETOBJ in the subsystem NFNL_SUBSYS_NFTABLES. */
const NFT_GETOBJ = (10 << 8) | 19
const NODE_ADDRESS = '192.0.2.1'
/** The addresses of scope host precede the node's address, and do not fit into one datagram. */
const LEADING_ADDRESSES = 600
const DELETE_LEADING_ADDRESSES = `${RTM_GETADDR} ip -4 address flush dev lan scope host`

const findLan = (links: readonly Link[]) => links.find(({ name }) => name === 'lan')
const hasPod = (links: readonly Link[]) => links.some(({ name }) => name === 'pod')
const listAddresses = (links: readonly Link[]) => findLan(links)?.addresses.map(({ address }) => address) ?? []

/**
 * Adds the interface `lan` with the index 2, and its peer `far`, which comes last in a dump. Both stay down, so that the
 * kernel changes nothing by itself.
 */
function addLan(t: TestContext): void {
  const leadingAddresses = Array.from(
    { length: LEADING_ADDRESSES },
    (_, index) => `address add 10.${index >> 8}.${index & 255}.1/24 dev lan scope host`,
  )

  runLocalIpBatch(['link add lan index 2 type veth peer name far index 2000'])
  t.after(() => runLocalIpBatch(['link del lan']))
  runLocalIpBatch([...leadingAddresses, `address add ${NODE_ADDRESS}/24 dev lan`])
}

function startMonitor(t: TestContext): LinkMonitor {
  const monitor = startLinkMonitor()
  t.after(() => monitor.close())
  return monitor
}

/** Returns an array that receives each list which the monitor reports from now on. */
function recordLists(monitor: LinkMonitor): readonly (readonly Link[])[] {
  const lists: (readonly Link[])[] = []
  monitor.onChange(() => lists.push(monitor.list()))
  return lists
}

/** Starts an agent in which one dump is interrupted, and returns its client. */
async function startAgent(t: TestContext, table: AgentTable, interruption: string): Promise<NftablesAgentClient> {
  const directory = getSandboxDirectory() ?? assert.fail('no sandbox')
  const socketPath = join(directory, `${table}.sock`)
  const command = ['env', `INTERRUPT_DUMP=${interruption}`, AGENT_BINARY, `--socket=${socketPath}`]
  const agent = new LoggedProcess({ name: table, command }, directory)
  t.after(() => agent.signal('SIGKILL'))
  await agent.waitForLog('waiting')

  const client = new NftablesAgentClient({ socketPath, tables: [table], clock: systemClock, onChange() {} })
  t.after(() => client.close())
  return client
}

const FLAG_POSITIONS = [
  { name: 'the end of the dump', commands: [] },
  { name: 'an address of the next interface', commands: ['address add 198.51.100.1/24 dev far'] },
]
for (const { name, commands } of FLAG_POSITIONS) {
  test(`the link monitor loses no address in a dump that is marked as interrupted at ${name}`, async (t) => {
    addLan(t)
    runLocalIpBatch(commands)
    const monitor = startMonitor(t)
    const lists = recordLists(monitor)

    process.env['INTERRUPT_DUMP'] = DELETE_LEADING_ADDRESSES
    runLocalIpBatch(['link set lan mtu 1400'])
    await waitUntil(() => listAddresses(monitor.list()).length === 1, 'the deleted addresses to vanish')

    assert.ok(lists.every((links) => listAddresses(links).includes(NODE_ADDRESS)))
    // The change of the link does not wait for a consistent dump of the addresses.
    const [first = []] = lists
    assert.deepEqual([findLan(first)?.mtu, listAddresses(first).length], [1400, LEADING_ADDRESSES + 1])
  })
}

test('the link monitor repeats its first dump if that is interrupted', (t) => {
  addLan(t)

  process.env['INTERRUPT_DUMP'] = DELETE_LEADING_ADDRESSES
  const monitor = startMonitor(t)

  assert.deepEqual(listAddresses(monitor.list()), [NODE_ADDRESS])
})

test('the link monitor reports no list from an interrupted dump of the links', async (t) => {
  // Linux 6.1 dumps a hash table with 256 buckets, in which these newer interfaces precede `lan`.
  addLan(t)
  runLocalIpBatch([1, 2, 3, 4].map((pod) => `link add pod${pod} index ${256 * pod + 2} group 5 type veth`))
  const monitor = startMonitor(t)
  const lists = recordLists(monitor)

  process.env['INTERRUPT_DUMP'] = `${RTM_GETLINK} ip link del group 5`
  runLocalIpBatch(['link set lan mtu 1400'])
  await waitUntil(() => monitor.list().length === 3 && findLan(monitor.list())?.mtu === 1400, 'the Pods to vanish')

  for (const links of lists) assert.deepEqual(links.map(({ name }) => name).toSorted(), ['far', 'lan', 'lo'])
})

test("the link monitor keeps a Pod's new interface when a dump is interrupted", async (t) => {
  addLan(t)
  const monitor = startMonitor(t)
  runLocalIpBatch(['netns add pods', 'link add pod type veth peer name eth0 netns pods'])
  t.after(() => runLocalIpBatch(['link del pod']))
  await waitUntil(() => hasPod(monitor.list()), "the Pod's interface")
  const lists = recordLists(monitor)

  process.env['INTERRUPT_DUMP'] = `${RTM_GETLINK} ip link add spare type veth`
  t.after(() => runLocalIpBatch(['link del spare']))
  runLocalIpBatch(['address add 198.51.100.1/24 dev lan'])
  await waitUntil(() => monitor.list().some(({ name }) => name === 'spare'), 'a consistent dump')

  assert.ok(lists.every(hasPod))
})

test('the nftables agent gives an uplink its filter although the dump of the addresses is interrupted', async (t) => {
  addLan(t)
  const client = await startAgent(t, 'redispatch', DELETE_LEADING_ADDRESSES)
  const entry = toRedispatchEntry({ ip: mustParseIp('203.0.113.1'), pod: mustParseIp('10.244.0.2') })

  client.setEntries('redispatch', 'default/web', [entry])
  client.start()
  await client.waitUntilWritten()

  assert.match(execFileSync('tc', ['filter', 'show', 'dev', 'lo', 'ingress'], { encoding: 'utf8' }), /device lan/)
  assert.deepEqual(listAddresses(startMonitor(t).list()), [NODE_ADDRESS])
})

test("the nftables agent reads a counter once although another program's new counter shifts the dump", async (t) => {
  execFileSync('nft', ['add table ip other; add table ip metallb; add counter ip metallb limited packets 5 bytes 500'])
  const client = await startAgent(t, 'forwarding', `${NFT_GETOBJ} nft add counter ip other added`)

  await waitUntil(() => client.counters.limited > 0, 'the first report')

  assert.equal(client.counters.limited, 5)
  assert.match(execFileSync('nft', ['list counters table ip other'], { encoding: 'utf8' }), /counter added/)
})
