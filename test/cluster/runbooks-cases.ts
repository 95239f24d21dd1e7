// SPDX-License-Identifier: Apache-2.0
/**
 * Provokes the failure behind each alert in one cluster, and checks that the commands in docs/runbooks/ reveal its
 * cause. runbooks.long.test.ts runs this file in a sandbox.
 */
import assert from 'node:assert/strict'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { createPod } from '../../lab/cluster/pod.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { makeCertificate } from '../../src/lib/certificate.ts'
import { startMember } from './routers-members.ts'
import { RoutersScene } from './routers-scene.ts'
import { sessionsAre } from './routers-sights.ts'
import { type Controller, followed, OF_FLEET, type Page, RUNBOOKS } from './runbooks-scene.ts'

const HOME = 'metallb-system'
const CONTROLLER = 'controller-a'
const DAY_MS = 86_400_000
const PATIENCE_MS = 60_000
const ADDRESSES = {
  'node-1': '10.0.0.11/24',
  'node-2': '10.0.0.12/24',
  'node-3': '10.0.0.13/24',
  'router-1': '10.0.0.1/24',
  'router-2': '10.0.0.2/24',
  client: '10.0.0.200/24',
} as const
const NODES = ['node-1', 'node-2'] as const
/** The first of the two addresses of the pool `small`. */
const TAKEN = '10.0.0.100'
const WALL =
  'table ip wall { chain in { type filter hook input priority 0; tcp dport 7946 drop; udp dport 7946 drop; }; }'

const scene = await RoutersScene.open()
const { world } = scene
const pages = new Set<string>()
let controller: Controller

after(async () => await scene.close())

/** Replaces the running controller with a new one. */
async function startController(args: readonly string[] = []): Promise<void> {
  await (controller?.program ?? scene.controller).stop()
  const runDirectory = scratchDirectory('run-controller')
  const env = { METALLB_POD_NAME: CONTROLLER }
  const program = world.start('controller', { args: ['--port=0', '--health-probe-port=0', ...args], env, runDirectory })
  controller = { program, runDirectory }
}

/** Writes a webhook certificate that expires in five days, and returns its directory. */
async function oldCertificate(): Promise<string> {
  const directory = scratchDirectory('certificate')
  const validity = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 5 * DAY_MS }
  const dnsNames = [`metallb-webhook-service.${HOME}.svc`]
  const { cert, key } = await makeCertificate({ commonName: 'cert', dnsNames }, validity)
  writeFileSync(join(directory, 'tls.key'), key)
  writeFileSync(join(directory, 'tls.crt'), cert)
  return directory
}

function peer(name: string, router: 'router-1' | 'router-2'): Manifest {
  const spec = { myASN: 64_500, peerASN: 64_501, peerAddress: scene.addressOf(router), bfdProfile: 'fast' }
  return metallb('BGPPeer', name, spec, 'v1beta2')
}

async function serve(name: string, from: string): Promise<void> {
  await apply(world.client, [
    service(name, {}, { annotations: { 'metallb.io/address-pool': from } }),
    endpointSlice(name, NODES),
  ])
}

/** Repeats the commands of a runbook until their output matches. Runs of white space are collapsed to one space. */
async function leadsTo(page: string, cause: RegExp, how: Omit<Page, 'page'> = {}): Promise<void> {
  pages.add(`${page}.md`)
  const end = performance.now() + PATIENCE_MS
  for (;;) {
    const said = await followed(world, controller, { page, ...how })
    if (cause.test(said.replaceAll(/\s+/g, ' '))) return
    assert.ok(performance.now() < end, `the commands of ${page} do not print ${cause}:\n${said}`)
    await sleep(1000)
  }
}

before(async () => {
  await scene.move(ADDRESSES)
  await startController(['--disable-cert-rotation', '--cert-dir', await oldCertificate()])
  await createPod(world.server, { program: 'controller', name: CONTROLLER, node: 'node-1', address: '10.1.0.1' })
  const key = `--from-literal=secretkey=${'a'.repeat(32)}`
  await world.kubectl('-n', HOME, 'create', 'secret', 'generic', 'memberlist', key)
  await apply(world.client, [
    metallb('BFDProfile', 'fast', {}),
    peer('tor-1', 'router-1'),
    peer('tor-2', 'router-2'),
    pool('small', `${TAKEN}-10.0.0.101`),
    pool('forgotten', '203.0.113.0/28'),
    metallb('L2Advertisement', 'small', { ipAddressPools: ['small'] }),
  ])
  await scene.startRouter('router-2', { asn: 64_501, remoteAs: 64_500 })
  await Promise.all(NODES.map(async (node) => await startMember(scene, node)))
  for (const name of ['first', 'second', 'third']) await serve(name, 'small')
  await serve('silent', 'forgotten')
})

test('the runbooks find the causes of an exhausted pool, a pending Service and an unannounced Service', async () => {
  await leadsTo('MetalLBAddressPoolExhausted', /small: 2 of 2 .* default\/first: 10\.0\.0\.10/, {
    names: { POOL: 'small' },
  })
  const third = { names: { 'NAMESPACE/SERVICE': 'default/third' } }
  await leadsTo(
    'MetalLBAllocationFailure',
    /default\/third pending .* pool small is full:.* WHAT HELPS kubectl /,
    third,
  )
  const silent = { names: { 'NAMESPACE/SERVICE': 'default/silent' } }
  await leadsTo('MetalLBServiceNotAnnounced', /silent .* no L2Advertisement .* WHAT HELPS kubectl /, silent)
})

test('the runbooks find the causes of a down BGP session, a down BFD session and a flapping session', async () => {
  await leadsTo('MetalLBBGPSessionDown', /node-1, node-2; BGPPeer tor-1 .* 10\.0\.0\.1 .* nobody listens there/, {
    isPlain: true,
  })
  await leadsTo('MetalLBBFDSessionDown', /node-1 10\.0\.0\.2 Established down/)
  await sessionsAre(scene, { 'router-2': NODES })
  await scene.stopRouter('router-2')
  // The speakers report this ten seconds later, which a later test waits for.
  await scene.host('node-2').run(['nft', WALL])
  await leadsTo('MetalLBBGPSessionFlapping', /"node-1" has lost its BGP session with peer "tor-2": the peer has closed/)
})

test("the address conflict runbook finds the external host that uses a Service's address", async () => {
  const client = scene.host('client')
  await client.run(['ip', 'address', 'add', `${TAKEN}/32`, 'dev', 'eth0'])
  client.spawn(['arping', '-U', '-c', '10', '-I', 'eth0', '-S', TAKEN, TAKEN], 'pipe')
  await leadsTo(
    'MetalLBAddressConflict',
    /default\/first 10\.0\.0\.100 disputed .*station 02:00:\S+ .*on interface eth0 .* \(addressConflict\)/,
  )
})

test('the runbooks find a firewall that blocks the memberlist port, and then a dead node', async () => {
  await leadsTo('MetalLBSpeakerNotInRing', /✗ all speakers reach each other .* open port 7946/)
  await scene.speaker('node-2').kill()
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-2' } }
  await world.client.patchStatus(node, { conditions: [{ type: 'Ready', status: 'Unknown' }] })
  await leadsTo('MetalLBSpeakerDown', /node-2; [^(]* Kubernetes does not hear from the node/, {
    names: { POD: 'speaker-node-2' },
  })
})

test('the runbooks find an expiring webhook certificate and an invalid object that the API server accepted', async () => {
  await leadsTo(
    'MetalLBCertificateExpiring',
    /the certificate of the webhooks ends on .* renew the files in --cert-dir/,
  )
  await apply(world.client, [metallb('BGPAdvertisement', 'tagged', { communities: ['nowhere'] })])
  await leadsTo(
    'MetalLBStaleConfig',
    /held back by errors .* BGPAdvertisement tagged spec\.communities\[0\]: "nowhere".*"kind":"IPAddressPool"/,
  )
})

test('the runbooks find a configuration that was never valid and a controller without RBAC permissions', async () => {
  await world.kubectl('-n', HOME, 'delete', 'configmap', 'metallb-last-valid')
  await apply(world.client, [pool('wrong', `${TAKEN}/32`)])
  await startController()
  await leadsTo(
    'MetalLBConfigNotLoaded',
    /no pools are in use, .* IPAddressPool wrong spec\.addresses\[0\]: .* overlaps/,
  )
  await world.kubectl('-n', HOME, 'delete', 'rolebinding', 'controller')
  await startController()
  await leadsTo('MetalLBControllerDown', /controller-a .* Running .* Lease could not be read .* is forbidden/)
})

test('every runbook is covered by a test', () => {
  assert.deepEqual([...pages, ...OF_FLEET].toSorted(), readdirSync(RUNBOOKS).toSorted())
})
