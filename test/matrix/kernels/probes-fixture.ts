// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for probes-cases.ts: two speakers from dist/, a Pod behind the node that announces, and a client. They start
 * only once, because that is slow in an emulator. Each case adds a second network for the clients, and one Service.
 */
import assert from 'node:assert/strict'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

export const [OWNER, PROBER, CLIENT] = ['node-1', 'node-2', 'client']
export const POD_IPS = ['10.244.0.2', 'fd00:244::2'] as const
/** The address of this process in the nodes' first network. */
export const SWITCH_IP = '192.168.1.1'

const ROOT = join(import.meta.dirname, '../../..')
const METRICS_PORT = 7472
/** Emulation is slow, each process start is expensive, and a speaker publishes some results only once a minute. */
const POLLING = { timeoutMs: 400_000, intervalMs: 3000 }

/** An IPv4 and an IPv6 address. */
export type AddressPair = readonly [string, string]
/** The number of data paths with each result, and the addresses of those that failed. */
export type ProbeMetrics = Readonly<{ ok: number; pending: number; skipped: number; failed: readonly string[] }>

const directory = getSandboxDirectory() ?? assert.fail('this file must run in a sandbox')
export const fixture = await FailoverFixture.build({
  directory,
  nodes: [OWNER, PROBER],
  preferred: OWNER,
  addresses: [],
  launcher: ['env', `METALLB_NODE=${process.execPath}`, join(ROOT, 'dist/metallb')],
})

/** Runs a shell script in the network namespace of a host, and returns its stdout. */
export function runOn(host: string, script: string): Promise<string> {
  return run(['ip', 'netns', 'exec', host, 'sh', '-ec', script])
}

/** Starts the Pod, and on each node the nftables agent and the speaker. */
export async function startCluster(): Promise<void> {
  await run(['sh', '-ec', `ip address add ${SWITCH_IP}/24 dev switch; ip netns add pod`])
  const sysctls = 'net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0'
  for (const host of [OWNER, PROBER, CLIENT, 'pod']) await runOn(host, `sysctl -qw ${sysctls}`)
  await runOn(
    OWNER,
    `ip link add veth0 up type veth peer name eth0 netns pod
    ip address add 10.244.0.1/24 dev veth0; ip address add fd00:244::1/64 dev veth0`,
  )
  writeFileSync(join(directory, 'index.html'), 'hello')
  await runOn(
    'pod',
    `ip link set eth0 up; ip address add ${POD_IPS[0]}/24 dev eth0; ip address add ${POD_IPS[1]}/64 dev eth0
    ip route add default via 10.244.0.1; ip route add default via fd00:244::1
    busybox httpd -h ${directory}`,
  )
  const speakers = fixture.nodes.map((node) => {
    const socket = join(directory, `${node}.socket`)
    fixture.startProcess(node, `agent-${node}`, [join(ROOT, 'build/native/nftables-agent'), `--socket=${socket}`])
    const features = ['--data-path-probes=true', '--return-path', `--nftables-agent-socket=${socket}`]
    // The emulator stalls a speaker for longer than the default timers tolerate.
    const timers = ['--ml-wan-config', '--l2-bfd-interval=0']
    return fixture.launch(node, { flags: [...features, ...timers, `--port=${METRICS_PORT}`] })
  })
  for (const speaker of speakers) await speaker.waitForLog('"msg":"ready"', POLLING.timeoutMs)
}

/** Returns a dual-stack Service for the Pod, and its EndpointSlices. */
export function buildServiceObjects(ips: AddressPair) {
  const metadata = { name: 'web', namespace: 'default' }
  const [ipFamilies, ports] = [['IPv4', 'IPv6'], [{ name: 'http', protocol: 'TCP', port: 80 }]]
  const clusterIPs = ['10.96.0.10', 'fd00:96::10']
  const service = {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { type: 'LoadBalancer', clusterIP: clusterIPs[0], clusterIPs, ipFamilies, ports },
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  }
  const slices = POD_IPS.map((ip, at) => ({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { ...metadata, name: `web-${at}`, labels: { 'kubernetes.io/service-name': metadata.name } },
    addressType: ipFamilies[at],
    ports,
    endpoints: [{ addresses: [ip], nodeName: OWNER, conditions: { ready: true } }],
  }))
  return { service, slices }
}

/** Replaces the speakers' only Service, and its pool. */
export function setService(ips: AddressPair, gateways?: AddressPair): void {
  const { service, slices } = buildServiceObjects(ips)
  const pool = {
    apiVersion: 'metallb.io/v1beta1',
    kind: 'IPAddressPool',
    metadata: { name: 'clients', namespace: 'metallb-system' },
    spec: { addresses: [`${ips[0]}/32`, `${ips[1]}/128`], gateways },
  }
  const file = join(directory, 'service.json')
  writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [pool, service, ...slices] }))
  renameSync(file, join(fixture.manifests, 'service.json'))
}

/** Returns those of the addresses from which the client gets the Pod's page. */
export async function listReachable(ips: AddressPair, sources: AddressPair): Promise<string[]> {
  const fetchPage = (ip: string, at: number) =>
    runOn(CLIENT, `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -n -w 10 -s ${sources[at]} ${ip} 80 || true`)
  const pages = await Promise.all(ips.map(fetchPage))
  return ips.filter((_, at) => pages[at]?.includes('hello'))
}

/** Returns the probe metrics of both speakers together. */
export async function readProbeMetrics(): Promise<ProbeMetrics> {
  const scrape = (node: string) =>
    runOn(CLIENT, `busybox wget -qO- http://${fixture.host(node).config.address}:${METRICS_PORT}/metrics`)
  const text = (await Promise.all(fixture.nodes.map(scrape))).join('\n')
  const listMatches = (pattern: string) => Array.from(text.matchAll(new RegExp(pattern, 'gm')), ([, one = '']) => one)
  const count = (result: string) =>
    listMatches(`^metallb_data_path_probes{result="${result}"} (\\d+)`).reduce((sum, one) => sum + Number(one), 0)
  const failed = listMatches('^metallb_data_path_probe_failed{.*ip="([^"]+)"').toSorted()
  return { ok: count('ok'), pending: count('pending'), skipped: count('skipped'), failed }
}

/** Waits until `read` returns the expected value. It may throw meanwhile. A timeout prints the speakers' logs. */
export async function waitForValue<T>(read: () => Promise<T>, expected: T): Promise<void> {
  let actual: T | string = ''
  const matches = async () => {
    actual = await read().catch(String)
    return isDeepStrictEqual(actual, expected) || undefined
  }
  const describeFailure = () => {
    const logs = fixture.nodes.flatMap((node) => [node, ...fixture.speaker(node).log.split('\n').slice(-15)])
    return [`expected ${JSON.stringify(expected)}, but found ${JSON.stringify(actual)}`, ...logs].join('\n')
  }
  await pollUntil(matches, describeFailure, POLLING)
}
