// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the return path with two real speakers and agents. The nodes have their default route on `uplink`, and the pool
 * is on `dmz`. The router is the gateway of both networks, and drops replies that arrive from the wrong one.
 */
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { buildCoreObject, buildL2Advertisement, buildPoolObject } from '../../framework/builders/model/kube-objects.ts'
import { mention } from '../../framework/mention.ts'
import { disableChecksumOffload } from '../../framework/netns/checksum-offload.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import {
  applyNftScript,
  buildAddressCommands,
  buildForwardingNetwork,
  buildNetnsCommand,
  countBrokenConnections,
  destroySockets,
  listNftObjects,
  SERVICE_IPS,
  startOnHost,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const DIRECTORY = getSandboxDirectory() ?? ''
const MANIFESTS = join(DIRECTORY, 'manifests')
const NODES = [1, 2] as const
const GATEWAYS = ['192.0.2.1', '2001:db8:80::1'] as const
/** After this time, a node delivers a client's retransmission without a search. */
const SEARCH_TIMEOUT_MS = 5000
const getMac = (node: number) => `02:00:00:00:80:0${node}`

type ScenarioOptions = Readonly<{
  /** The nodes have addresses on `dmz`. */
  isAddressed?: boolean
  /** The reverse-path filter is strict. */
  isStrict?: boolean
  /** Adds the steps that wait for probes to time out. */
  hasFailures?: boolean
}>

function writeManifests({ pods, drained }: Readonly<{ pods: readonly number[]; drained?: number }>): void {
  const nodes = NODES.map((node) => {
    const addresses = [`10.0.0.${node}`, `fd00::${node}`].map((address) => ({ type: 'InternalIP', address }))
    const annotations = node === drained ? { 'metallb.io/drain': 'test' } : {}
    return { apiVersion: 'v1', kind: 'Node', metadata: { name: `node-${node}`, annotations }, status: { addresses } }
  })
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports: [{ port: 80 }] }
  const status = { loadBalancer: { ingress: SERVICE_IPS.map((ip) => ({ ip })) } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web', namespace: 'default', labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    endpoints: pods.map((node) => ({ addresses: [`10.244.${node}.2`], nodeName: `node-${node}` })),
  }
  const items = [
    ...nodes,
    buildPoolObject('dmz', ['192.0.2.64/26', '2001:db8:80::80/124'], { gateways: GATEWAYS }),
    buildL2Advertisement('dmz', {}),
    buildCoreObject('Service', 'web', { spec, status }, { namespace: 'default' }),
    slice,
  ]
  writeFileSync(join(DIRECTORY, 'next'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  renameSync(join(DIRECTORY, 'next'), join(MANIFESTS, 'objects.json'))
}

const speakers = new Map<number, LoggedProcess>()
const getSpeaker = (node: number) => speakers.get(node) ?? assert.fail()
let startCount = 0

async function startSpeaker(node: number, agentSocket: string): Promise<void> {
  const flags = [
    `--manifests=${MANIFESTS}`,
    `--node-name=node-${node}`,
    `--run-dir=${join(DIRECTORY, `run-${node}`)}`,
    `--ml-bindaddr=10.0.0.${node}`,
    `--nftables-agent-socket=${agentSocket}`,
    '--return-path',
    '--connection-forwarding',
  ]
  speakers.set(node, startOnHost(`node-${node}`, [LAUNCHER, 'speaker', ...flags], `speaker-${node}-${startCount++}`))
  await getSpeaker(node).waitForLog('"msg":"ready"', 2 * TIMEOUT_MS)
}

/** Waits until a speaker has logged a line for each gateway that mentions its address, followed by `facts`. */
async function waitForGateways(node: number, ...facts: readonly string[]): Promise<void> {
  for (const gateway of GATEWAYS) await getSpeaker(node).waitForLog(mention(gateway, ...facts), TIMEOUT_MS)
}

async function waitForOwner(node: number): Promise<void> {
  await waitForCondition(`the router sends both addresses to node-${node}`, async () => {
    const lines = (await run(['ip', '-n', 'router', 'neighbor', 'show', 'dev', 'dmz'])).split('\n')
    return SERVICE_IPS.every((ip) => lines.some((line) => line.startsWith(`${ip} `) && line.includes(getMac(node))))
  })
}

async function openConnections(): Promise<Socket[]> {
  const sockets = SERVICE_IPS.flatMap((host) =>
    Array.from({ length: 10 }, () => connect({ host, port: 80, noDelay: true }).on('error', () => {})),
  )
  assert.equal(await countBrokenConnections(sockets), 0)
  return sockets
}

/** Returns the captured requests for the gateways, as the MAC address and the IP address of each one's sender. */
function listProbeSenders(text: string): readonly string[] {
  const arp = /^(\S+) > .* who-has 192\.0\.2\.1 .*tell (\S+),/gm
  const ndp = /^(\S+) > .*: (\S+) > \S+ ICMP6, neighbor solicitation, who has 2001:db8:80::1,/gm
  return [arp, ndp].flatMap((pattern) => Array.from(text.matchAll(pattern), ([, mac, ip]) => `${mac} ${ip}`))
}

const hasRule = async (family: string) => (await run(['ip', '-n', 'node-1', family, 'rule'])).includes('fwmark')
const listRedirection = async () =>
  (await listNftObjects('node-2', 'table', 'ip', 'metallb_return_path')) +
  (await run(['ip', '-n', 'node-2', 'route', 'show', 'table', 'all']))
const listDistinct = (items: readonly string[]) => [...new Set(items)].toSorted()

async function startCluster(t: TestContext, { isAddressed, isStrict }: ScenarioOptions) {
  const agents = await buildForwardingNetwork()
  t.after(stopForwardingFixture)
  await runIpBatch('router', [
    'link add dmz address 02:00:00:00:80:fe type bridge mcast_snooping 0',
    ...buildAddressCommands('dmz', `${GATEWAYS[0]}/24`, GATEWAYS[1]),
    ...NODES.flatMap((node) => [
      `link add dmz${node} type veth peer name dmz address ${getMac(node)} netns node-${node}`,
      `link set dmz${node} master dmz up`,
    ]),
  ])
  await disableChecksumOffload()
  await applyNftScript(
    'router',
    `table inet firewall {
    chain forward {
      type filter hook forward priority 0
      iifname switch oifname outside drop
      ip6 daddr ${SERVICE_IPS[1]} iifname switch icmpv6 type nd-neighbor-advert counter
    }
  }`,
  )
  const tcpdump = ['tcpdump', '-Z', 'root', '-tlne', '--immediate-mode', '-i', 'dmz', 'arp or icmp6']
  const capture = startOnHost('router', tcpdump, 'capture')
  await capture.waitForLog('listening on', TIMEOUT_MS)
  mkdirSync(MANIFESTS)
  writeManifests({ pods: [1] })
  await Promise.all(
    NODES.map(async (node) => {
      const addresses = buildAddressCommands('dmz', `192.0.2.1${node}/24`, `2001:db8:80::1${node}`)
      await runIpBatch(`node-${node}`, isAddressed ? addresses : ['link set dmz up'])
      await run(buildNetnsCommand(`node-${node}`, 'sysctl', '-w', `net.ipv4.conf.all.rp_filter=${isStrict ? 1 : 0}`))
      const agent = agents[node - 1] ?? assert.fail()
      await agent.restart()
      await startSpeaker(node, agent.socketPath)
    }),
  )
  return { agents, capture }
}

/** Starts the nodes, and runs the steps as subtests of `t`. */
export async function runReturnPathScenario(t: TestContext, options: ScenarioOptions): Promise<void> {
  const { isAddressed = false, isStrict = false, hasFailures = false } = options
  const { agents, capture } = await startCluster(t, options)
  let sockets: readonly Socket[] = []
  t.after(() => destroySockets(sockets))

  await t.test('clients behind the gateway connect, and the node uses policy routing only where it must', async () => {
    await waitForGateways(1, 'on dmz', 'gatewayReachable')
    sockets = await openConnections()
    assert.deepEqual([await hasRule('-4'), await hasRule('-6')], [!isAddressed || isStrict, !isAddressed])
  })

  await t.test(
    'a probe comes from an address of the node, or else from the announcing node and its Service address',
    async () => {
      if (isAddressed) await waitForGateways(2, 'on dmz', 'gatewayReachable')
      const listExpected = (node: number) =>
        (isAddressed ? [`192.0.2.1${node}`, `fe80::ff:fe00:800${node}`] : SERVICE_IPS).map(
          (ip) => `${getMac(node)} ${ip}`,
        )
      const expected = (isAddressed ? NODES : [1]).flatMap(listExpected)
      await waitForCondition('the probes are captured', () =>
        expected.every((one) => listProbeSenders(capture.log).includes(one)),
      )
      // The kernel resolves the gateway too if it has an address there, but never with that of a Service.
      const isFromKernel = (sender: string) => isAddressed && / 2001:db8:80::1\d$/.test(sender)
      assert.deepEqual(
        listDistinct(listProbeSenders(capture.log).filter((one) => !isFromKernel(one))),
        listDistinct(expected),
      )
    },
  )

  await t.test(
    'a node does not route the neighbor advertisement that is addressed to a Service back to the router',
    async () => {
      assert.match(await listNftObjects('router', 'table', 'inet', 'firewall'), /counter packets 0 /)
    },
  )

  await t.test('forwarded connections survive a drain, and new ones use the gateway from the other node', async () => {
    await waitForCondition('node-2 forwards to node-1', async () => {
      const ruleset = await listNftObjects('node-2', 'ruleset')
      const targets = isAddressed ? ['192.0.2.11', '2001:db8:80::11'] : ['10.0.0.1', 'fd00::1']
      return targets.every((target) => ruleset.includes(`: ${target} `))
    })
    writeManifests({ pods: [1, 2], drained: 1 })
    await getSpeaker(1).waitForLog(mention('is drained'), TIMEOUT_MS)
    await waitForOwner(2)
    assert.equal(await countBrokenConnections(sockets), 0)
    await waitForGateways(2, 'on dmz', 'gatewayReachable')
    destroySockets(await openConnections())
  })

  await t.test('the reply to a forwarded packet that no node claims goes through the gateway', async () => {
    const local = await openConnections()
    await run(buildNetnsCommand('node-2', 'conntrack', '--flush'))

    // Without addresses in the DMZ, the copy has changed networks, so it is reset instead of reaching the Pod.
    const startMs = performance.now()
    assert.equal(await countBrokenConnections(local), isAddressed ? 0 : local.length)
    assert.ok(performance.now() - startMs < SEARCH_TIMEOUT_MS, 'the replies to the first packets were lost')
    destroySockets(local)
  })

  if (hasFailures) {
    await t.test('the drained node keeps sending replies to the gateway after its speaker restarts', async () => {
      const offset = capture.log.length
      getSpeaker(1).signal('SIGTERM')
      await getSpeaker(1).waitForExit()
      await startSpeaker(1, agents[0].socketPath)
      assert.equal(await countBrokenConnections(sockets), 0)
      const fromService = new Set(SERVICE_IPS.map((ip) => `${getMac(1)} ${ip}`))
      assert.deepEqual(
        listProbeSenders(capture.log.slice(offset)).filter((one) => fromService.has(one)),
        [],
      )
    })

    await t.test(
      'redirection is off with a warning while the gateway is silent, and resumes with its new MAC address',
      async () => {
        assert.match(await listRedirection(), /192\.0\.2\.1\b/)
        // The router keeps its addresses, so that it would still answer ARP for them on its other interface.
        await applyNftScript(
          'router',
          'table bridge silence { chain input { type filter hook input priority 0; iifname { dmz1, dmz2 } drop; }; }',
        )
        await waitForGateways(2, 'pool dmz', 'gatewayUnreachable')
        await waitForCondition('redirection is off', async () => !/192\.0\.2\.1\b/.test(await listRedirection()))
        await runIpBatch('router', ['link set dmz address 02:00:00:00:80:fd'])
        await applyNftScript('router', 'delete table bridge silence')
        await waitForGateways(2, 'on dmz', '02:00:00:00:80:fd', 'gatewayReachable')
        if (isAddressed) await runIpBatch('node-2', ['neighbor flush dev dmz']) // The kernel would take half a minute.
        destroySockets(await openConnections())
      },
    )
  }
}
