// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of thousand-nodes.bench.ts, which runs in a sandbox. One real speaker has 10,000 Services and 999 simulated
 * members. Two others have no Services, and 999 and two simulated members respectively. This process simulates the
 * members and the API servers. Each real speaker has the chart's flags and an nftables agent. The arguments are the
 * path of the `metallb` launcher and a `Protocol`. It prints a `ThousandNodesResult` as JSON.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { deriveMemberlistKeys } from '../../src/gossip/crypto.ts'
import { parseCidr } from '../../src/net/prefix.ts'
import { buildNetwork } from '../framework/netns/bridge-network.ts'
import { renderFailoverManifests } from '../framework/netns/failover-manifests.ts'
import { LoggedProcess } from '../framework/netns/logged-process.ts'
import type { NetnsHost } from '../framework/netns/netns-host.ts'
import { pollUntil, waitUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { estimateWorkingSetMb } from '../framework/netns/working-set.ts'
import { readSchedulerCpuMs } from './cpu-time.ts'
import { AGENT_PATH } from './isolated-agent.ts'
import { buildApiEndpointSlice, buildApiService } from './kube-objects.ts'
import { median } from './measurement.ts'
import { SimulatedMemberlist } from './simulated-memberlist.ts'
import { DEFAULT_SPEAKER_METADATA } from './speaker-metadata-fixture.ts'
import { StubApiServer } from './stub-api-server.ts'

/** CPU milliseconds of the speaker in the large cluster and of the process that it is compared with. */
export type CpuComparison = Readonly<{ ms: number; baselineMs: number }>
/** `writtenMs` is null with BGP, whose peer has no session. */
export type ThousandNodesResult = Readonly<
  Record<'rest' | 'service' | 'slice' | 'replaced' | 'replacedMean', CpuComparison> & {
    workingSetMb: number
    writtenMs: number | null
  }
>
/** How the Services are advertised. */
export type Protocol = 'Layer 2' | 'BGP'

type SimulatedCluster = Readonly<{
  api: StubApiServer
  memberlist: SimulatedMemberlist
  speaker: LoggedProcess
  url: string
}>

const SERVICES = 10_000
const WORKER_ADDRESS = '192.168.1.1'
const SECRET = 'the secret of the bench'
/** Events are spaced out so that each one has to wake the process. */
const EVENT_INTERVAL_MS = 20
/** Startup work goes on after a speaker is ready. It comes in bursts, so a quiet second does not show its end. */
const WARM_UP_MS = 30_000
/**
 * Each round takes four seconds. The data path probes update all their targets once a minute while members change, which
 * spans up to three rounds. The median of all rounds is the cost without that update, and their mean the cost with it.
 */
const REPLACEMENT_ROUNDS = 11
/** The speaker's flags in deploy/manifests/with-agent, except those that have their default values. */
const CHART_FLAGS = { 'secure-port': 9120, 'connection-forwarding': 'auto', 'connection-retry': true }
/** Stands in for the endpoint at which a speaker asks kube-proxy for its mode. */
const KUBE_PROXY_SCRIPT = `require('node:http')
  .createServer((_, response) => response.end('nftables'))
  .listen(10249, () => console.log('ready'))`
const [, , LAUNCHER = '', PROTOCOL] = process.argv
const IS_BGP = PROTOCOL === ('BGP' satisfies Protocol)
const DIRECTORY = getSandboxDirectory() ?? assert.fail('this script must run in a sandbox')

function buildHostConfig(nth: number) {
  const routes = [{ to: '172.16.0.0/12', via: WORKER_ADDRESS }]
  const identity = { name: `real-${nth}`, address: `192.168.1.1${nth}`, mac: `02:00:00:00:00:0${nth}` }
  return { ...identity, loopbackAddresses: [], routes, sysctls: {} }
}

/** Builds the objects that advertise every pool with BGP. Nothing listens at the peer's address. */
function buildBgpObjects() {
  const metadata = { name: 'lab', namespace: 'metallb-system' }
  const peer = { myASN: 64_500, peerASN: 64_501, peerAddress: WORKER_ADDRESS }
  return {
    bgpadvertisements: [{ apiVersion: 'metallb.io/v1beta1', kind: 'BGPAdvertisement', metadata, spec: {} }],
    bgppeers: [{ apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', metadata, spec: peer }],
  }
}

/** Starts what a speaker needs on its node to forward connections. Returns the path of the agent's socket. */
async function startAgentAndKubeProxy(host: NetnsHost, home: string): Promise<string> {
  const socket = join(home, 'agent.sock')
  const start = (name: string, command: readonly string[]) =>
    new LoggedProcess({ name: `${host.name}-${name}`, host, command }, DIRECTORY)

  start('agent', [AGENT_PATH, `--socket=${socket}`])
  await waitUntil(() => existsSync(socket), `the socket of the nftables agent on ${host.name}`)

  await start('kube-proxy', [process.execPath, '-e', KUBE_PROXY_SCRIPT]).waitForLog('ready')
  return socket
}

async function startCluster(host: NetnsHost, nth: number, size: Readonly<{ nodes: number; services: number }>) {
  const others = Array.from({ length: size.nodes - 1 }, (_, position) => {
    return {
      name: `worker-node-${position}.example.com`,
      address: `172.${16 + nth}.${position >> 7}.${1 + (position & 127)}`,
    }
  })
  const nodes = [host.config, ...others]
  const items: { kind: string }[] = JSON.parse(renderFailoverManifests({ nodes, addresses: [] })).items
  const filterByKind = (kind: string) => items.filter((item) => item.kind === kind)
  const buildMany = (make: (index: number) => unknown) =>
    Array.from({ length: size.services }, (_, position) => make(position))
  const api = new StubApiServer({
    nodes: filterByKind('Node'),
    pods: nodes.map(({ name, address }) => ({ spec: { nodeName: name }, status: { podIP: address } })),
    ipaddresspools: filterByKind('IPAddressPool'),
    ...(IS_BGP ? buildBgpObjects() : { l2advertisements: filterByKind('L2Advertisement') }),
    services: buildMany(buildApiService),
    endpointslices: buildMany(buildApiEndpointSlice),
  })
  const [home, port, bfdPort] = [join(DIRECTORY, host.name), 7900 + nth, 7800 + nth]
  mkdirSync(home)
  writeFileSync(join(home, 'kubeconfig'), await api.listen(WORKER_ADDRESS, 6440 + nth))
  writeFileSync(join(home, 'secretkey'), SECRET)
  const memberlist = new SimulatedMemberlist({
    real: host.config,
    others,
    port,
    key: deriveMemberlistKeys(Buffer.from(SECRET)).padded,
  })
  // Members in the pool's subnet would win all addresses, so they advertise that subnet only in a cluster without
  // Services.
  const networks = size.nodes > 3 && size.services === 0 ? [parseCidr('198.18.0.0/15') ?? assert.fail()] : []
  const forwarding = { addresses: [], isStrict: false }
  await memberlist.open({ ...DEFAULT_SPEAKER_METADATA, bfdPort, networks, forwardsConnections: true, forwarding })

  // A node forwards connections only to nodes in one of its subnets. The route to them stays that through the worker.
  await host.run(['ip', 'address', 'add', `172.${16 + nth}.200.1/16`, 'dev', 'eth0', 'noprefixroute'])
  const agentSocket = await startAgentAndKubeProxy(host, home)

  const flags = Object.entries({
    ...CHART_FLAGS,
    'nftables-agent-socket': agentSocket,
    kubeconfig: join(home, 'kubeconfig'),
    'node-name': host.name,
    'run-dir': join(home, 'run'),
    'ml-bindaddr': host.config.address,
    'ml-bindport': port,
    'ml-labels': 'component=speaker',
    'ml-secret-key-path': home,
    'l2-bfd-port': bfdPort,
  }).map(([flag, value]) => `--${flag}=${value}`)
  const speaker = new LoggedProcess({ name: host.name, host, command: [LAUNCHER, 'speaker', ...flags] }, DIRECTORY)
  await speaker.waitForLog('"msg":"ready"', 120_000)
  await memberlist.start()
  await pollUntil(
    () => memberlist.areBfdSessionsUp || undefined,
    () => `Not all BFD sessions are up. ${speaker.describe()}`,
  )
  return { api, memberlist, speaker, url: `https://${WORKER_ADDRESS}:${6440 + nth}` }
}

/** Returns the CPU time that each process uses during `work`, and the elapsed time. */
async function measureCpuDuring(programs: readonly LoggedProcess[], work: () => Promise<void>) {
  const [before, startMs] = [programs.map(({ pid }) => readSchedulerCpuMs(pid)), performance.now()]
  await work()
  const usedMs = programs.map(({ pid }, position) => readSchedulerCpuMs(pid) - (before[position] ?? 0))
  return { usedMs, elapsedMs: performance.now() - startMs }
}

/**
 * Returns idle CPU milliseconds per second. It uses the median of several seconds, because some include a garbage
 * collection.
 */
async function measureIdle(large: LoggedProcess, small: LoggedProcess): Promise<CpuComparison> {
  const seconds = []
  while (seconds.length < 7) seconds.push(await measureCpuDuring([large, small], () => sleep(1000)))
  const shares = seconds.map(({ usedMs, elapsedMs }) => usedMs.map((ms) => (1000 * ms) / elapsedMs))
  return { ms: median(shares.map(([ms = 0]) => ms)), baselineMs: median(shares.map(([, ms = 0]) => ms)) }
}

async function sendServiceLifecycle(api: StubApiServer, index: number): Promise<void> {
  const steps = [
    () => api.sendServiceEvent('ADDED', { ...buildApiService(index), status: { loadBalancer: {} } }),
    () => api.sendSliceEvent('ADDED', buildApiEndpointSlice(index)),
    () => api.sendServiceEvent('MODIFIED', buildApiService(index)),
    () => api.sendServiceEvent('DELETED', buildApiService(index)),
    () => api.sendSliceEvent('DELETED', buildApiEndpointSlice(index)),
  ]
  for (const step of steps) await sleep(EVENT_INTERVAL_MS).then(step)
}

/** Sends an EndpointSlice update for one of 50 Services that are not of type LoadBalancer. */
async function sendEndpointChange(api: StubApiServer, nth: number): Promise<void> {
  await sleep(EVENT_INTERVAL_MS)
  api.sendSliceEvent('MODIFIED', {
    ...buildApiEndpointSlice(2 * SERVICES + (nth % 50)),
    endpoints: buildApiEndpointSlice(nth).endpoints,
  })
}

/**
 * Returns the milliseconds until the speaker has written the status objects and events for its third of 300 new
 * Services.
 */
async function measureStatusWrites({ api, speaker }: SimulatedCluster): Promise<number> {
  const [startMs, before] = [performance.now(), api.writes]
  for (let index = 0; index < 300; index++) api.sendServiceEvent('ADDED', buildApiService(index))
  for (let index = 0; index < 300; index++) api.sendSliceEvent('ADDED', buildApiEndpointSlice(index))
  // Each status object takes two requests, and events add more.
  const isDone = () => api.writes - before > 180 && performance.now() - api.lastWriteMs > 500
  await pollUntil(
    () => isDone() || undefined,
    () => `There were ${api.writes} writes. ${speaker.describe()}`,
    120_000,
  )
  return api.lastWriteMs - startMs
}

async function measure(
  { api, memberlist, speaker, url }: SimulatedCluster,
  empty: SimulatedCluster,
  small: SimulatedCluster,
): Promise<ThousandNodesResult> {
  const command = [process.execPath, join(import.meta.dirname, 'minimal-watch-client.ts'), url]
  const reader = new LoggedProcess({ name: 'reader', command }, DIRECTORY)
  await reader.waitForLog('ready')
  await sleep(WARM_UP_MS)
  const rest = await measureIdle(speaker, small.speaker)
  /** Returns the CPU time per step, minus the speaker's idle usage. */
  const measurePerStep = async (
    count: number,
    step: (nth: number) => Promise<unknown>,
    other = reader,
  ): Promise<CpuComparison> => {
    const { usedMs, elapsedMs } = await measureCpuDuring([speaker, other], async () => {
      for (let nth = 0; nth < count; nth++) await step(nth)
      await sleep(1100) // Wait for deferred work to finish.
    })
    const [ms = 0, baselineMs = 0] = usedMs
    const idleMs = (rest.ms * elapsedMs) / 1000
    return { ms: (ms - idleMs) / count, baselineMs: (baselineMs - (other === reader ? 0 : idleMs)) / count }
  }
  const costs = {
    rest,
    service: await measurePerStep(40, (nth) => sendServiceLifecycle(api, SERVICES + nth)),
    slice: await measurePerStep(200, (nth) => sendEndpointChange(api, nth)),
  }
  const written = IS_BGP ? null : measureStatusWrites(small)
  const all: CpuComparison[] = []
  const replace = () => Promise.all([memberlist, empty.memberlist].map((one) => one.replace(all.length)))
  while (all.length < REPLACEMENT_ROUNDS) all.push(await measurePerStep(1, replace, empty.speaker))
  const summarize = (average: (values: readonly number[]) => number) => ({
    ms: average(all.map(({ ms }) => ms)),
    baselineMs: average(all.map(({ baselineMs }) => baselineMs)),
  })
  const replaced = summarize(median)
  const replacedMean = summarize((values) => values.reduce((sum, value) => sum + value) / values.length)
  const writtenMs = await written
  assert(memberlist.areBfdSessionsUp && !speaker.hasExited, speaker.describe())
  const workingSetMb = estimateWorkingSetMb(speaker.pid)
  for (const program of [speaker, empty.speaker, small.speaker, reader]) program.signal('SIGKILL')
  return { ...costs, replaced, replacedMean, writtenMs, workingSetMb }
}

initSandbox()
const [one, two, three] = await buildNetwork([1, 2, 3].map(buildHostConfig))
assert(one && two && three)
const ipCommands = [
  'link set lo up',
  `address add ${WORKER_ADDRESS}/24 dev switch`,
  'route add local 172.16.0.0/12 dev lo',
]
await run(['ip', '-batch', '-'], ipCommands.join('\n'))
const [large, empty, small] = await Promise.all([
  startCluster(one, 1, { nodes: 1000, services: SERVICES }),
  startCluster(two, 2, { nodes: 1000, services: 0 }),
  startCluster(three, 3, { nodes: 3, services: 0 }),
])
const result = await measure(large, empty, small)

// The tables outlive the speaker. Without any, the figures would be those of a node on which the agent stays off.
assert.match(await one.run(['nft', 'list', 'tables']), /metallb/)
process.stdout.write(JSON.stringify(result), () => process.exit())
