// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the advice of `doctor` about NetworkPolicies on a VXLAN overlay with Flannel's addressing, in which the real
 * kube-proxy masquerades clients to the tunnel's address. nftables rules enforce the policies. The tests run in order.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { MASQUERADING_HINT } from '../../../src/features/data-path-probe/messages.ts'
import { DATA_PATH_PROBE_ANNOTATION } from '../../../src/findings/data-path-result.ts'
import { getAffectedObjectNames } from '../../../src/findings/finding.ts'
import { ensureKubernetesBinaries } from '../../framework/apiserver/kubernetes-binaries.ts'
import { buildEndpointSlice } from '../../framework/apiserver/object-builders.ts'
import { mention } from '../../framework/mention.ts'
import type { BackendResponse } from '../../framework/netns/backend-pods.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  CLIENT_IP,
  DoctorFixture,
  type DoctorRun,
  defineService,
  listProblems,
  replaceTable,
  runIn,
  type TestService,
} from './doctor-fixture.ts'
import { enforcePolicies } from './policy-enforcer.ts'

const TUNNEL_IP = '10.244.1.0'
const TIMEOUT_MS = 60_000
/** kube-proxy picks one of three Pods at random, so the chance that this many requests miss one is below 1 in a million. */
const REQUESTS = 40

/** Each Service has a policy of the same name, which admits `cidr`. */
const CASES = [
  { admits: 'the client', service: defineService('office', 0, 'Cluster'), cidr: `${CLIENT_IP}/32` },
  { admits: "the nodes' subnet", service: defineService('lan', 1, 'Cluster'), cidr: '192.168.1.0/24' },
]
const SERVICES = CASES.map(({ service }) => service)
const POLICIES = CASES.map(({ service: { name }, cidr }) => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name, namespace: 'default' },
  spec: {
    podSelector: { matchLabels: { app: name } },
    policyTypes: ['Ingress'],
    ingress: [{ from: [{ ipBlock: { cidr } }] }],
  },
}))
/** Besides its Pod on the announcing node, each Service has two on node-2. */
const PODS = SERVICES.flatMap(({ name, podIp }, at) => [
  { pod: name, node: 'node-1', ip: podIp, port: 8080 },
  ...[10, 20].map((last) => ({ pod: name, node: 'node-2', ip: `10.244.3.${last + at}`, port: 8080 })),
])
let fixture: DoctorFixture

async function startProcess(namespace: string, command: readonly string[], readyText: string): Promise<void> {
  const options = { name: namespace, command: ['ip', 'netns', 'exec', namespace, ...command] }
  await new LoggedProcess(options, fixture.cluster.getRunDirectory('node-1')).waitForLog(readyText, TIMEOUT_MS)
}

/** Connects the Pod subnets of both nodes. Each end of the tunnel has the first address of its node's subnet. */
async function createOverlay(): Promise<void> {
  const remotePods = PODS.filter(({ node }) => node === 'node-2')
  await run(['ip', 'netns', 'add', 'remote-pods'])
  await runIn(
    'node-2',
    `echo 1 >/proc/sys/net/ipv4/ip_forward
    ip link add pods up type veth peer name eth0 netns remote-pods; ip address add 10.244.3.1/24 dev pods`,
  )
  await runIn(
    'remote-pods',
    `for ip in ${remotePods.map(({ ip }) => ip).join(' ')}; do ip address add $ip/24 dev eth0; done
    ip link set eth0 up; ip route add default via 10.244.3.1`,
  )
  const ends = { 'node-1': 'own=1 other=3 peer=12', 'node-2': 'own=3 other=1 peer=11' }
  for (const [node, variables] of Object.entries(ends)) {
    await runIn(
      node,
      `${variables}
      ip link add flannel.1 up type vxlan id 1 remote 192.168.1.$peer dstport 8472
      ip address add 10.244.$own.0/32 dev flannel.1
      ip route add 10.244.$other.0/24 via 10.244.$other.0 dev flannel.1 onlink`,
    )
  }
  const script = join(import.meta.dirname, '../../framework/netns/backend-pods.ts')
  await startProcess('remote-pods', [process.execPath, script, JSON.stringify(remotePods)], 'ready')
}

/** Replaces the fixture's NAT rules by kube-proxy, with endpoints on both nodes. */
async function startKubeProxy(): Promise<void> {
  const { client, kubeconfig } = fixture.cluster.server
  for (const { name } of SERVICES) {
    const endpoints = PODS.filter(({ pod }) => pod === name).map(({ ip, node }) => ({
      addresses: [ip],
      conditions: { ready: true },
      nodeName: node,
    }))
    await client.apply({ ...buildEndpointSlice(name, []), ports: [{ name: 'http', port: 8080 }], endpoints })
  }
  await replaceTable('kube_proxy', '')
  const command = [
    join(await ensureKubernetesBinaries('node'), 'kube-proxy'),
    `--kubeconfig=${kubeconfig}`,
    '--hostname-override=node-1',
    '--proxy-mode=nftables',
    '--cluster-cidr=10.244.0.0/16',
    '--conntrack-max-per-core=0', // Only the host's network namespace can set this limit.
    '--v=2',
  ]
  await startProcess('node-1', command, 'SyncProxyRules complete')
}

/** Sends a series of requests, and returns the source address that a Pod has seen for each, or `blocked`. */
async function listSources({ address }: TestService): Promise<readonly string[]> {
  const request = `curl -sf --noproxy '*' -m 10 ${address} || echo '{"client": "blocked"}'`
  const output = await run([
    'ip',
    'netns',
    'exec',
    'client',
    'sh',
    '-c',
    `for _ in $(seq ${REQUESTS}); do ${request}; done`,
  ])
  const responses: BackendResponse[] = JSON.parse(`[${output.trim().replaceAll('\n', ',')}]`)
  return [...new Set(responses.map(({ client }) => client))].toSorted()
}

before(async () => {
  fixture = await DoctorFixture.create(SERVICES)
  await createOverlay()
  await startKubeProxy()
  await fixture.start()
})
after(() => fixture.close())

test("kube-proxy masquerades a client to the tunnel's address for the Pods of another node", async () => {
  for (const service of SERVICES) {
    await fixture.assertClient(service, 'succeeds')
    assert.deepEqual(await listSources(service), [TUNNEL_IP, '10.244.1.1'])
  }
})

function findAdvice({ findings }: DoctorRun, { name }: TestService): string | undefined {
  return findings.find((finding) => getAffectedObjectNames(finding, 'Service').includes(`default/${name}`))?.message
}

test('doctor reports NetworkPolicies that block the tunnel', async () => {
  for (const policy of POLICIES) await fixture.cluster.server.client.apply(policy)
  for (const node of ['node-1', 'node-2']) {
    const pods = PODS.flatMap(({ pod, ip, node: own }) =>
      own === node ? { namespace: 'default', labels: { app: pod }, ip } : [],
    )
    await enforcePolicies(POLICIES, pods, 'reject', node)
  }
  const doctor = await fixture.waitForDoctor((one) => SERVICES.every((service) => findAdvice(one, service)))
  assert.deepEqual(listProblems(doctor), [
    'error dataPathFailed Service default/lan',
    'warning dataPathFailed Service default/office',
  ])
})

for (const { admits, service } of CASES) {
  test(`the remedy of doctor lets every request through a NetworkPolicy that admits ${admits}`, async () => {
    assert.deepEqual(await listSources(service), ['10.244.1.1', 'blocked'])

    const advice = findAdvice(await fixture.waitForDoctor((one) => !!findAdvice(one, service)), service) ?? ''
    assert.match(advice, mention(`NetworkPolicy ${service.name}`))
    // Neither admitting the nodes' addresses nor turning the probes off would let the client through.
    assert.ok(advice.includes(MASQUERADING_HINT), advice)
    assert.ok(!advice.includes(DATA_PATH_PROBE_ANNOTATION), advice)

    const [, field = '', value] = /\bset (\w+): (\w+)/i.exec(advice) ?? assert.fail(`no remedy in: ${advice}`)
    const { kubectl, kubeconfig } = fixture.cluster.server
    const patch = JSON.stringify({ spec: { [field]: value } })
    await run([kubectl, '--kubeconfig', kubeconfig, 'patch', 'service', service.name, '-p', patch])
    const isAdmitted = async () => (await listSources(service)).join() === CLIENT_IP
    await waitUntil(isAdmitted, 'all requests succeed', SLOW_POLLING)
  })
}

test('doctor exits with 0 after its remedies', async () => {
  await fixture.waitForDoctor(({ exitStatus }) => exitStatus === 0)
})
