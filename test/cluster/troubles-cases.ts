// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the most common mistakes from the view of a user who knows only kubectl: each test makes the mistake, reads the
 * message that kubectl shows, and follows its advice. The tests run in order on one cluster. A wrong password and a
 * wrong ASN are covered in sessions-cases.ts. troubles.long.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import { createPod } from '../../lab/cluster/pod.ts'
import { ip } from '../lab/wire-namespace.ts'
import { conditionOf, SERVICES } from './controller-stage.ts'
import { GuideWorld, type Outcome } from './guide-world.ts'
import { PlainRouter } from './plain-router.ts'

const NODE = 'node-1'
const NODE_ADDRESS = '192.168.1.10'
const HOME = 'metallb-system'
const OURS = `/apis/metallb.io/v1beta1/namespaces/${HOME}`
const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers'
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }
const router = new PlainRouter(ROUTER.asn)
let world: GuideWorld

before(async () => {
  world = await GuideWorld.open()
  await world.addNodes({ [NODE]: { address: NODE_ADDRESS } })
  for (const address of [NODE_ADDRESS, ROUTER.address]) ip('address', 'add', `${address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port, 'right')
  await forbidSpeakers()
  await world.startController()
})
after(async () => {
  router.stop()
  await world.close()
})

/** Creates the event that Kubernetes records on the speaker DaemonSet when Pod Security forbids its Pods. */
async function forbidSpeakers(): Promise<void> {
  const { metadata } = await world.client.get(`/apis/apps/v1/namespaces/${HOME}/daemonsets/speaker`)
  await world.client.create({
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'speaker.1', namespace: HOME },
    involvedObject: { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', namespace: HOME, uid: metadata.uid },
    type: 'Warning',
    reason: 'FailedCreate',
    message: 'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest"',
  })
}

/** Runs `kubectl apply` with these objects, and returns its exit status and output. */
async function apply(...items: readonly Manifest[]): Promise<Outcome> {
  return await world.apply(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

/** Runs `kubectl apply` with these objects, asserts that it succeeds, and returns the warnings on stderr. */
async function applied(...items: readonly Manifest[]): Promise<string> {
  const { status, stderr } = await apply(...items)
  assert.equal(status, 0, stderr)
  return stderr
}

/** Waits until `kubectl describe` of the object shows a matching event, and returns the matched text. */
async function described(kind: 'service' | 'bgppeer', name: string, words: RegExp): Promise<string> {
  const namespace = kind === 'service' ? 'default' : HOME
  const path = `/api/v1/namespaces/${namespace}/events?fieldSelector=involvedObject.name%3D${name}`
  const holds = (all: ReadonlyMap<string, Manifest>) =>
    [...all.values()].some((event) => words.test(String(fieldAt(event, 'message'))))
  await observedAll(world.client, path, { holds, what: `an event of ${name} matches ${words}`, deadlineMs: 60_000 })
  const { stdout } = await world.kubectl('-n', namespace, 'describe', kind, name)
  const [found = ''] = words.exec(stdout) ?? []
  assert.notEqual(found, '', stdout)
  return found
}

/** Runs a shell command from an event message with the user's kubectl, and asserts that it succeeds. */
async function run(command: string): Promise<void> {
  const { status, stderr } = await world.run(['sh', '-c', command])
  assert.equal(status, 0, stderr)
}

/** Waits until the Service's Announced condition is True. */
async function announced(name: string): Promise<void> {
  await observed(world.client, { path: SERVICES, name }, isAnnounced, `${name} is announced`)
}

function isAnnounced(object: Manifest | undefined): boolean {
  return conditionOf(object, 'Announced') === 'True Announced'
}

/** Builds a Service that requests the pool `vip` through the given annotation key. */
function askingIn(annotation: string): Manifest {
  return service('db', {}, { annotations: { [annotation]: 'vip' } })
}

/** Builds an L2Advertisement for the pool `more` on these interfaces. */
function advertisedOn(interfaces: readonly string[]): Manifest {
  return metallb('L2Advertisement', 'more', { ipAddressPools: ['more'], interfaces })
}

/** Starts the speaker and creates the Pod that Kubernetes would create once Pod Security allows it. */
async function startSpeaker(): Promise<void> {
  const ring = { METALLB_ML_BIND_ADDR: NODE_ADDRESS, METALLB_ML_LABELS: 'app=metallb,component=speaker' }
  await world.start('speaker', { env: { METALLB_NODE_NAME: NODE, ...ring } }).said('ready')
  const place = { path: `${OURS}/configurationstates`, name: `speaker-${NODE}` }
  await observed(world.client, place, (state) => state !== undefined, 'the speaker writes its ConfigurationState')
  await createPod(world.server, { program: 'speaker', name: 'speaker-a', node: NODE, address: NODE_ADDRESS })
}

test('kubectl describe explains that no pool exists, and creating one fixes it', async () => {
  await applied(service('web'), endpointSlice('web', [NODE]))
  await described('service', 'web', /no IPAddressPool is configured: create one/)
  await applied(pool('tiny', '192.0.2.1/32'))
  assert.equal(await world.addressOf('web'), '192.0.2.1')
})

test('kubectl explains an exhausted pool and a pool in the wrong namespace', async () => {
  await applied(service('shop'))
  await described('service', 'shop', /pool tiny is full: 1 of 1 in use/)
  const more = pool('more', '192.0.2.16/28')
  const misplaced = await apply({ ...more, metadata: { ...more.metadata, namespace: 'default' } })
  assert.match(
    misplaced.stderr,
    /IPAddressPool more is in namespace default but only counts in metallb-system; create it there/,
  )
  await applied(more)
  assert.equal(await world.addressOf('shop'), '192.0.2.16')
})

test('kubectl suggests the correct key for a misspelt annotation', async () => {
  await applied(pool('vip', '192.0.2.32/28'))
  const words = /there is no annotation "?metallb.io\/adress-pool"?; did you mean (\S+)\?/
  assert.match(await applied(askingIn('metallb.io/adress-pool')), /did you mean metallb\.io\/address-pool\?/)
  const [, meant = ''] = words.exec(await described('service', 'db', words)) ?? []
  await applied(askingIn(meant))
  await world.holds('db', '192.0.2.32')
})

test('kubectl warns when a pool in use is deleted, and the Service reports the unknown pool', async () => {
  const { stderr } = await world.kubectl('-n', HOME, 'delete', 'ipaddresspool', 'vip')
  assert.match(stderr, /1 Service loses its address with IPAddressPool vip: default\/db/)
  await described('service', 'db', /unknown pool "vip"/)
  await applied(pool('vip', '192.0.2.32/28'))
  await world.holds('db', '192.0.2.32')
})

test('kubectl describe shows a command that fixes Pod Security forbidding the only speaker', async () => {
  const sentence = await described('service', 'web', /Pod Security forbids the speakers, .*: run kubectl [^(\n]*/)
  await run(sentence.slice(sentence.indexOf('run ') + 4))
  const { metadata } = await world.client.get(`/api/v1/namespaces/${HOME}`)
  assert.equal(metadata.labels?.['pod-security.kubernetes.io/enforce'], 'privileged')
  await startSpeaker()
})

test('kubectl describe explains a missing advertisement, and creating one fixes it', async () => {
  await described('service', 'web', /no L2Advertisement .* its pool tiny; create an L2Advertisement/)
  await applied(metallb('L2Advertisement', 'tiny', { ipAddressPools: ['tiny'] }))
  await announced('web')
})

test('kubectl describe shows a command that fixes the exclusion of all nodes', async () => {
  await world.kubectl('label', 'node', NODE, `${EXCLUDED}=`)
  const sentence = await described('service', 'web', /node-1 carries the label .*: run kubectl [^(\n]*/)
  await run(sentence.slice(sentence.indexOf('run ') + 4))
  await announced('web')
})

test('kubectl describe explains a Service without endpoints and an interface that no node has', async () => {
  await applied(advertisedOn(['eth9']), metallb('L2Advertisement', 'vip', { ipAddressPools: ['vip'] }))
  await applied(endpointSlice('shop', [NODE]))
  await described('service', 'db', /has no endpoint that can serve.*; check whether its Pods are ready/)
  await described('service', 'shop', /has interface eth9, .* node-1 has .*eth0.*; correct spec\.interfaces/)
  await applied(advertisedOn(['eth0']), endpointSlice('db', [NODE]))
  await Promise.all(['db', 'shop'].map(announced))
})

test('kubectl explains a missing BGP password Secret, and creating it fixes the session', async () => {
  const peer = { myASN: 64500, peerASN: ROUTER.asn, peerAddress: ROUTER.address, peerPort: ROUTER.port }
  const warned = await applied(
    pool('routed', '203.0.113.0/28'),
    metallb('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    metallb('BGPPeer', 'tor', { ...peer, passwordSecret: { name: 'tor' } }, 'v1beta2'),
    service('api', {}, { annotations: { 'metallb.io/address-pool': 'routed' } }),
    endpointSlice('api', [NODE]),
  )
  const words = /there is no Secret tor .*; create it with key password/
  assert.match(warned, words)
  await described('bgppeer', 'tor', words)
  await described('service', 'api', words)
  await run(`kubectl -n ${HOME} create secret generic tor --from-literal=password=right`)
  await described('service', 'api', /routes are sent to tor/)
  assert.deepEqual([...router.routes], ['203.0.113.0/32'])
})
