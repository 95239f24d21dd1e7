// SPDX-License-Identifier: Apache-2.0
/** Tests ping with the real `ping`, a real speaker and its nftables agent on node-1 of conn-forwarding-fixture.ts. */
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildMetallbObject,
  buildPoolObject,
} from '../../framework/builders/model/kube-objects.ts'
import { mention } from '../../framework/mention.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import {
  applyNftScript,
  buildForwardingNetwork,
  buildNetnsCommand,
  listNftObjects,
  routeServicesToNode,
  SERVICE_IPS,
  startOnHost,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const DIRECTORY = getSandboxDirectory() ?? ''
const MANIFESTS = join(DIRECTORY, 'manifests')
const NODE = 'node-1'
const PINGS_PER_SECOND = 400
/** The client is this process, at 198.51.100.7 and fd01::7. */
const CLIENT = ''

type ServiceSpec = Readonly<{ namespace?: string; isReady?: boolean; ranges?: readonly string[] }>

function writeManifests(protocol: 'l2' | 'bgp', services: readonly ServiceSpec[]): void {
  const addresses = ['10.0.0.1', 'fd00::1'].map((address) => ({ type: 'InternalIP', address }))
  const peer = { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.254', dualStackAddressFamily: true }
  const items = [
    { apiVersion: 'v1', kind: 'Node', metadata: { name: NODE }, status: { addresses } },
    buildPoolObject('public', ['192.0.2.0/24', '2001:db8:80::/64']),
    ...(protocol === 'l2'
      ? [buildL2Advertisement('public', { interfaces: ['uplink'] })]
      : [buildMetallbObject('BGPAdvertisement', 'public', {}), buildMetallbObject('BGPPeer', 'router', peer)]),
    ...services.flatMap(buildServiceObjects),
  ]
  writeFileSync(join(DIRECTORY, 'next'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  renameSync(join(DIRECTORY, 'next'), join(MANIFESTS, 'objects.json'))
}

function buildServiceObjects({ namespace = 'default', isReady = true, ranges = [] }: ServiceSpec, index: number) {
  const name = `web-${index}`
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 + index }], loadBalancerSourceRanges: ranges }
  const status = { loadBalancer: { ingress: SERVICE_IPS.map((ip) => ({ ip })) } }
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name, namespace, labels: { 'kubernetes.io/service-name': name } },
    addressType: 'IPv4',
    // A terminating endpoint keeps the address announced, so that only the ping rules can stop the replies.
    endpoints: [{ addresses: ['10.244.1.2'], nodeName: NODE, conditions: { ready: isReady, serving: true } }],
  }
  return [buildCoreObject('Service', name, { spec, status }, { namespace }), slice]
}

/** Returns the output of `ping`, also if a reply is missing. */
function ping(host: string, address: string, ...options: readonly string[]): Promise<string> {
  const command = ['sh', '-c', 'ping "$@" 2>&1; true', 'ping', '-n', ...options, address]
  return run(host === CLIENT ? command : buildNetnsCommand(host, ...command))
}

const countReplies = (output: string, address: string) => output.split(`bytes from ${address}: icmp_seq`).length - 1
const forBothFamilies = (check: (address: string) => Promise<void>) => Promise.all(SERVICE_IPS.map(check))

async function waitForReply(host: string, ...options: readonly string[]): Promise<void> {
  await forBothFamilies((address) =>
    waitForCondition(`${address} answers ${host || 'the client'}`, async () => {
      return countReplies(await ping(host, address, '-c1', '-W0.2', ...options), address) === 1
    }),
  )
}

/** Returns a counter of the ping table for the family of `address`. */
async function readCounter(address: string, name: string): Promise<number> {
  const text = await listNftObjects(NODE, 'counter', address.includes(':') ? 'ip6' : 'ip', 'metallb_ping', name)
  return Number(/packets (\d+)/.exec(text)?.[1])
}

/** Waits until the rules count a request of the host as denied, and asserts that it got no reply. */
async function waitForDenial(host: string): Promise<void> {
  await forBothFamilies(async (address) => {
    const before = await readCounter(address, 'denied')
    let output = ''
    await waitForCondition(`${address} denies ${host || 'the client'}`, async () => {
      output = await ping(host, address, '-c1', '-W0.05')
      return (await readCounter(address, 'denied')) > before
    })
    assert.equal(countReplies(output, address), 0)
  })
}

const waitForEmptyTable = () =>
  waitForCondition('the ping tables list no address', async () => {
    const sets = ['ip', 'ip6'].map((family) => listNftObjects(NODE, 'set', family, 'metallb_ping', 'addresses'))
    return !(await Promise.all(sets)).join().includes('elements')
  })

async function startNode(t: TestContext, binary: string) {
  const [agent] = await buildForwardingNetwork()
  t.after(stopForwardingFixture)
  await runIpBatch(
    'router',
    SERVICE_IPS.map((address) => `route add ${address} dev switch`),
  )
  mkdirSync(MANIFESTS)
  writeManifests('l2', [{}])
  await agent.restart([binary, `--pings-per-second=${PINGS_PER_SECOND}`])
  const nodeFlags = ['--manifests', MANIFESTS, '--node-name', NODE, '--run-dir', join(DIRECTORY, 'run'), '--port=7472']
  const agentFlags = ['--ping', '--reject-unused-ports', '--nftables-agent-socket', agent.socketPath]
  const speaker = startOnHost(NODE, [LAUNCHER, 'speaker', ...nodeFlags, ...agentFlags], 'speaker')
  await speaker.waitForLog('"msg":"ready"', 2 * TIMEOUT_MS)
  return { agent, speaker }
}

/** Runs the steps as subtests of `t`. `binary` is the path of the nftables agent. */
export async function runPingScenario(t: TestContext, binary: string): Promise<void> {
  const { agent, speaker } = await startNode(t, binary)

  for (const { name, host } of [
    { name: 'a client behind a router', host: CLIENT },
    { name: 'the node', host: NODE },
    { name: 'a Pod', host: 'pod-1' },
  ]) {
    await t.test(`a Layer 2 address answers small and fragmented pings from ${name}`, async () => {
      await waitForReply(host)
      await waitForReply(host, '-s', '8000')
    })
  }

  await t.test(
    'the address of the node answers a ping that has the same identifier as one for the Service address',
    async () => {
      await waitForReply(CLIENT, '-e', '77')
      for (const address of ['10.0.0.1', 'fd00::1']) {
        assert.equal(countReplies(await ping(CLIENT, address, '-c1', '-W30', '-e', '77'), address), 1)
      }
    },
  )

  await t.test('with BGP, a running ping is rejected without a ready endpoint and answered with one', async () => {
    writeManifests('bgp', [{ isReady: false }])
    await routeServicesToNode(1)
    await waitForEmptyTable()
    const pings = SERVICE_IPS.map((address, index) => {
      const command = ['ping', '-n', '-i', '0.05', address]
      return { address, child: new LoggedProcess({ name: `ping-${index}`, command }, DIRECTORY) }
    })
    const waitForNewLine = (pattern: RegExp) =>
      Promise.all(
        pings.map(({ address, child }) => {
          const { length } = child.log
          return waitForCondition(`ping ${address} prints ${pattern}`, () => pattern.test(child.log.slice(length)))
        }),
      )
    try {
      await run(buildNetnsCommand(NODE, 'sysctl', '-w', 'net.ipv4.icmp_ratelimit=0', 'net.ipv6.icmp.ratelimit=0'))
      for (const isReady of [false, true, false, true]) {
        writeManifests('bgp', [{ isReady }])
        await waitForNewLine(isReady ? /bytes from/ : /Port unreachable/i)
      }
    } finally {
      for (const { child } of pings) child.signal('SIGKILL')
    }
  })

  await t.test(
    'only clients in loadBalancerSourceRanges get a reply, for prefix lengths that are not multiples of 4',
    async () => {
      writeManifests('bgp', [{ ranges: ['198.51.100.6/31', 'fd01::6/127'] }])
      await waitForDenial('pod-1')
      await waitForDenial(NODE)
      await waitForReply(CLIENT)
      writeManifests('bgp', [{ ranges: ['198.51.100.4/31', 'fd01::4/127'] }])
      await waitForDenial(CLIENT)
    },
  )

  await t.test('a Service on the same address adds its sources, unless it is in another namespace', async () => {
    const restricted = { ranges: ['10.244.0.0/15', 'fd02::/15'] }
    writeManifests('bgp', [restricted, {}])
    await waitForReply(CLIENT)
    writeManifests('bgp', [restricted, { namespace: 'other' }])
    await waitForDenial(CLIENT)
    await waitForReply('pod-1')
  })

  await t.test('the output of nft list ruleset loads again, and the loaded rules work', async () => {
    agent.process.signal('SIGSTOP')
    try {
      await applyNftScript(NODE, `flush ruleset\n${await listNftObjects(NODE, 'ruleset')}`)
      await waitForReply('pod-1')
      await waitForDenial(CLIENT)
    } finally {
      agent.process.signal('SIGCONT')
    }
  })

  await t.test('a client that floods gets a quarter of the rate limit, and the metric counts each result', async () => {
    writeManifests('bgp', [{}])
    await waitForReply(CLIENT)
    await forBothFamilies(async (address) => {
      const startedMs = performance.now()
      const replies = countReplies(await ping(CLIENT, address, '-c300', '-l300', '-W0.2'), address)
      const burstSeconds = 0.25
      const allowed = (PINGS_PER_SECOND / 4) * (burstSeconds + (performance.now() - startedMs) / 1000)
      assert.ok(replies > 0 && replies <= allowed, `${replies} replies, ${allowed} allowed`)
      assert.equal(countReplies(await ping('pod-1', address, '-c1', '-W30'), address), 1)
    })
    await waitForCondition('metallb_ping_requests_total has all results', async () => {
      const metrics = await run(
        buildNetnsCommand(NODE, 'curl', '-sS', '--noproxy', '*', 'http://127.0.0.1:7472/metrics'),
      )
      return metrics.match(/^metallb_ping_requests_total\{result="(accepted|denied|limited)"\} [1-9]/gm)?.length === 3
    })
  })

  await t.test('ping is off beside an eBPF data plane, and returns when its interface disappears', async () => {
    await runIpBatch(NODE, ['link add cilium_host type bridge'])
    await speaker.waitForLog(mention('no ping', 'Cilium'), TIMEOUT_MS)
    await waitForEmptyTable()
    await runIpBatch(NODE, ['link delete cilium_host'])
    await waitForReply(CLIENT)
  })

  await t.test('ping works beside kube-ipvs0, whose addresses kube-proxy rejects in the input chain', async () => {
    const [ipv4, ipv6] = SERVICE_IPS
    await runIpBatch(NODE, [
      'link add kube-ipvs0 type bridge',
      ...SERVICE_IPS.map((address) => `address add ${address} dev kube-ipvs0`),
    ])
    const rules = `ip daddr ${ipv4} ct state new reject; ip6 daddr ${ipv6} icmpv6 type echo-request reject`
    await applyNftScript(NODE, `table inet ipvs { chain in { type filter hook input priority 0; ${rules}; }; }`)
    writeManifests('bgp', [{ ranges: ['198.51.100.0/24', 'fd01::/64'] }])
    await waitForDenial('pod-1')
    await waitForReply(CLIENT)
  })

  await t.test('the agent stops cleanly, and --remove deletes the ping tables', async () => {
    speaker.signal('SIGKILL')
    await agent.stop()
    await run(buildNetnsCommand(NODE, binary, '--remove'))
    assert.doesNotMatch(await listNftObjects(NODE, 'tables'), /metallb/)
  })
}
